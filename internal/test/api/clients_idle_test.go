package api

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// idleHolder holds a lock through a client that has many idle connections.
type idleHolder struct {
	held, spare *redlock.Lock
	hook        atomic.Pointer[pipelineHook]
	closesAll   atomic.Bool // as a proxy does whose server is down
}

func newIdleHolder(t *testing.T, w *world.World, idle int) *idleHolder {
	h, f := new(idleHolder), w.Nodes[0]
	h.use(passOn)
	f.Delay(5 * time.Millisecond)
	w.MayExhaustPool()
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		if h.closesAll.Load() {
			near, far := net.Pipe()
			return near, far.Close()
		}
		return f.Dial(ctx, network, addr)
	}
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: dial, PoolSize: idle, PipelinePoolSize: -1})
	client.AddHook(pipelineHook(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
		if commands[0].Name() == "client" { // the login of a new connection
			return send(ctx, commands)
		}
		return (*h.hook.Load())(ctx, commands, send)
	}))
	l := openThrough(w, []redis.UniversalClient{client})
	h.held, h.spare = w.Hold(l, "held", time.Hour), w.Hold(l, "spare", time.Hour)
	var pings sync.WaitGroup
	for range idle {
		pings.Go(func() { assert.NoError(t, client.Ping(t.Context()).Err()) })
	}
	pings.Wait()
	require.EqualValues(t, idle, client.PoolStats().IdleConns)
	return h
}

func (h *idleHolder) use(hook pipelineHook) { h.hook.Store(&hook) }

// requireOutlastsRestart restarts the node empty, and releases a lock, so that a pipeline meets the hook at once.
func (h *idleHolder) requireOutlastsRestart(t *testing.T, f *world.Node) {
	f.RestartEmpty()
	world.Go(func() error { return h.spare.Release(t.Context()) })
	time.Sleep(1500 * time.Millisecond)
	require.Equal(t, h.held.Token(), f.Value("held"))
	time.Sleep(5 * time.Second)
	require.NoError(t, h.held.Err())
}

// The restart kills the client's idle connections, but no pipeline finds that out while the hook stops them all. At one dead
// connection for each dial, the holder would reach the server too late to restore its key.
func TestDeadIdleConnectionsCostNoLockAfterAHookHasStoppedEverything(t *testing.T) {
	for how := range obstructions {
		pools := []int{8, 30}
		if how == "blocks for ever" { // its stuck pipelines leave no room for pings
			pools = []int{8}
		}
		for _, idle := range pools {
			t.Run(fmt.Sprint(how, ", ", idle, " connections"), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					h := newIdleHolder(t, w, idle)
					h.use(obstructing(t, "", time.Now().Add(600*time.Millisecond), how))
					h.requireOutlastsRestart(t, w.Nodes[0])
				})
			})
		}
	}
}

// A rate limiter that has only just opened admits a greeting, and then refuses the pings and the next greeting.
func TestDeadIdleConnectionsCostNoLockWheneverARateLimiterOpens(t *testing.T) {
	for closed := 400 * time.Millisecond; closed < 650*time.Millisecond; closed += 10 * time.Millisecond {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			h := newIdleHolder(t, w, 8)
			h.use(rateLimiter(time.Now().Add(closed), obstructions["refuses"]))
			h.requireOutlastsRestart(t, w.Nodes[0])
		})
	}
}

// Behind such a proxy, every connection looks like a dead idle one. Pings for each would keep the rate limiter empty.
func TestAProxyThatClosesConnectionsDoesNotUseUpARateLimiter(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		h := newIdleHolder(t, w, 8)
		var refused atomic.Int32
		h.use(rateLimiter(time.Now(), func(context.Context, context.Context, []redis.Cmder) error {
			refused.Add(1)
			return errHouseRule
		}))
		h.closesAll.Store(true)
		w.Nodes[0].Stop()
		time.Sleep(5 * time.Second)
		require.Positive(t, refused.Swap(0), "the limiter has missed the first pings")
		time.Sleep(10 * time.Second)
		require.Zero(t, refused.Load())
	})
}
