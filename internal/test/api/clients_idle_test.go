package api

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
)

// The restart kills the client's idle connections, but no pipeline finds that out while the hook stops them all. At one dead
// connection for each dial, the holder would reach the server too late to restore its key.
func TestDeadIdleConnectionsCostNoLockAfterAHookHasStoppedEverything(t *testing.T) {
	for _, how := range []string{"refuses", "refuses like a timeout", "marks the commands", "panics", "blocks until ctx ends"} {
		for _, idle := range []int{8, 30} {
			t.Run(fmt.Sprint(how, ", ", idle, " connections"), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					f, stopUntil := w.Nodes[0], time.Now()
					var mu sync.Mutex
					f.Delay(5 * time.Millisecond)
					w.MayExhaustPool()
					client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial, PoolSize: idle, PipelinePoolSize: -1})
					client.AddHook(pipelineHook(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
						mu.Lock()
						stops := time.Now().Before(stopUntil)
						mu.Unlock()
						if stops {
							return obstructions[how](ctx, t.Context(), commands)
						}
						return send(ctx, commands)
					}))
					l := openThrough(w, []redis.UniversalClient{client})
					held, released := w.Hold(l, "held", time.Hour), w.Hold(l, "released", time.Hour)
					var pings sync.WaitGroup
					for range idle {
						pings.Go(func() { assert.NoError(t, client.Ping(t.Context()).Err()) })
					}
					pings.Wait()
					require.EqualValues(t, idle, client.PoolStats().IdleConns)

					mu.Lock()
					stopUntil = time.Now().Add(600 * time.Millisecond)
					mu.Unlock()
					f.RestartEmpty()
					world.Go(func() error { return released.Release(t.Context()) }) // so that the hook is met at once
					time.Sleep(1500 * time.Millisecond)
					require.Equal(t, held.Token(), f.Value("held"))
					time.Sleep(5 * time.Second)
					require.NoError(t, held.Err())
				})
			})
		}
	}
}
