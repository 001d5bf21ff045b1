package redsync_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const (
	hookTimeout = 2 * time.Second // the node timeout; real servers on a busy machine need patience
	hookTTL     = 8 * time.Second
)

// taker takes a lock, through the adapter or through a Locker over wrapped clients.
type taker func(key string, opts ...redlock.AcquireOption) (renew, release func() error, err error)

func throughAdapter(t *testing.T, clients []goredislib.UniversalClient) taker {
	rs := over(t, clients...)
	return func(key string, _ ...redlock.AcquireOption) (renew, release func() error, err error) {
		m := rs.NewMutex(key, redsync.WithExpiry(hookTTL))
		renew = func() error { _, err := m.Extend(); return err }
		release = func() error { _, err := m.Unlock(); return err }
		return renew, release, m.TryLock()
	}
}

func throughWrappers(t *testing.T, clients []goredislib.UniversalClient) taker {
	for i, c := range clients {
		clients[i] = struct{ goredislib.UniversalClient }{c}
	}
	l, err := redlock.New(clients, redlock.WithNodeTimeout(hookTimeout))
	require.NoError(t, err)
	t.Cleanup(func() {
		for _, n := range l.Stats().Nodes {
			assert.Zero(t, n.Debts)
		}
		assert.NoError(t, l.Close())
	})
	return func(key string, opts ...redlock.AcquireOption) (renew, release func() error, err error) {
		k, err := l.TryAcquire(t.Context(), key, hookTTL, opts...)
		renew = func() error { return k.Renew(t.Context(), hookTTL) }
		release = func() error { return k.Release(t.Context()) }
		return renew, release, err
	}
}

// hookCase is a hook that does one thing to one call.
type hookCase struct {
	name, call string
	obstruct   func(testIsOver <-chan struct{}) error
	servers    []*redistest.Server
	open       func(*testing.T, []goredislib.UniversalClient) taker

	on           atomic.Bool
	met, inside  atomic.Int64 // pipelines that the hook has obstructed, and those that it is obstructing
	lastMet, all atomic.Int64 // when it has last done so, in ns since 1970; and the number of all pipelines
}

func (c *hookCase) hook(t *testing.T) pipelineHook {
	hasTaboo := func(cmd goredislib.Cmder) bool { return strings.Contains(fmt.Sprint(cmd.Args()...), "taboo") }
	return func(cmds []goredislib.Cmder, send func() error) error {
		if c.all.Add(1); !c.on.Load() || !slices.ContainsFunc(cmds, hasTaboo) {
			return send()
		}
		c.met.Add(1)
		c.lastMet.Store(time.Now().UnixNano())
		c.inside.Add(1)
		defer c.inside.Add(-1)
		return c.obstruct(t.Context().Done())
	}
}

// prepare returns the call that the hook will obstruct.
func (c *hookCase) prepare(t *testing.T, take taker) func() error {
	key := c.name + " taboo"
	if c.call == "acquire" {
		return func() error { _, _, err := take(key); return err }
	}
	var opts []redlock.AcquireOption
	if c.call == "hold" {
		opts = append(opts, redlock.MinHold(hookTTL))
	}
	renew, release, err := take(key, opts...)
	require.NoError(t, err)
	if c.call == "renewal" {
		return renew
	}
	return release
}

func (c *hookCase) run(t *testing.T) {
	var clients []goredislib.UniversalClient
	for _, s := range c.servers {
		client := goredislib.NewClient(&goredislib.Options{Addr: s.Addr(), ReadTimeout: hookTimeout})
		client.AddHook(c.hook(t))
		t.Cleanup(func() { _ = client.Close() })
		clients = append(clients, client)
	}
	take := c.open(t, clients)
	renewHeld, releaseHeld, err := take(c.name + " held")
	require.NoError(t, err)
	obstructed := c.prepare(t, take)

	c.on.Store(true)
	for round := range 4 {
		var group sync.WaitGroup
		for i := range 16 {
			group.Go(func() {
				_, release, err := take(fmt.Sprint(c.name, round, "/", i))
				if assert.NoError(t, err) {
					assert.NoError(t, release())
				}
			})
			if i == 8 {
				group.Go(func() { assert.Error(t, obstructed()) })
				group.Go(func() { assert.NoError(t, renewHeld()) })
			}
		}
		group.Wait()
	}
	require.NoError(t, releaseHeld(), "the lock has stayed")
	require.Positive(t, c.met.Load())

	// Debts are sent every two node timeouts until the key has expired. One that is stuck is not sent again.
	ended := time.Now()
	require.Eventually(t, func() bool {
		isQuiet := time.Since(time.Unix(0, c.lastMet.Load())) > 3*hookTimeout
		return isQuiet && time.Since(ended) > 2*hookTTL+3*hookTimeout
	}, time.Minute, 100*time.Millisecond, "nothing is owed for ever")
	before := c.all.Load()
	time.Sleep(time.Second)
	require.LessOrEqual(t, int(c.all.Load()-before), len(c.servers), "the traffic of an idle Locker")
	require.LessOrEqual(t, int(c.inside.Load()), 4*len(c.servers), "goroutines that are stuck in the hook")
}

func TestOnRealServersWhatAHookDoesToOneKeyCostsOtherKeysNothing(t *testing.T) {
	long.Test(t)
	servers, errRefused := redistest.ForTest(t, 3), errors.New("this key breaks a house rule")
	var cases []*hookCase
	for how, obstruct := range map[string]func(<-chan struct{}) error{
		"refuses": func(<-chan struct{}) error { return errRefused },
		"panics":  func(<-chan struct{}) error { panic("a bug") },
		"blocks":  func(testIsOver <-chan struct{}) error { <-testIsOver; return errRefused },
	} {
		for _, call := range []string{"acquire", "renewal", "release", "hold"} {
			for _, nodes := range []int{1, 3} {
				add := func(way string, open func(*testing.T, []goredislib.UniversalClient) taker) {
					name := fmt.Sprint(how, ", ", call, ", ", nodes, " nodes, ", way)
					cases = append(cases, &hookCase{name: name, call: call, obstruct: obstruct, servers: servers[:nodes], open: open})
				}
				add("wrapper", throughWrappers)
				if call != "hold" { // redsync has none
					add("adapter", throughAdapter)
				}
			}
		}
	}
	var group sync.WaitGroup // they mostly wait, and t.Parallel would run only a few at a time
	for _, c := range cases {
		group.Go(func() { t.Run(c.name, c.run) })
		time.Sleep(100 * time.Millisecond)
	}
	group.Wait()
}

func TestAWrappedRingOfSeveralServersIsRefused(t *testing.T) {
	servers := redistest.ForTest(t, 2)
	ring := goredislib.NewRing(&goredislib.RingOptions{Addrs: map[string]string{"a": servers[0].Addr(), "b": servers[1].Addr()}})
	defer func() { _ = ring.Close() }()
	err := over(t, struct{ *goredislib.Ring }{ring}).NewMutex("job").TryLock()
	require.ErrorContains(t, err, "a Ring of 2 servers is not one node")
}
