package api

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Only the gate's reply to a release tells the busy process that another process waits. If the busy process went on
// without that reply, the two near nodes would grant it the key again before the waiter was woken.
func TestOccasionalWaiterGetsItsTurnBesideABusyProcessAndADistantGate(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct{ distance, work, wait time.Duration }{
		"long work":  {distance: 30 * ms, work: 600 * ms, wait: 750 * ms},
		"short wait": {distance: 20 * ms, work: 20 * ms, wait: 100 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				busy, occasional := w.Open(), w.Open()
				w.Each(func(f *world.Node) { f.Delay(ms) })
				w.GateOf(busy, "orders").Delay(c.distance)

				var group sync.WaitGroup
				defer group.Wait()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				group.Go(func() {
					work := func(context.Context, *redlock.Lock) error {
						time.Sleep(c.work)
						return nil
					}
					for ctx.Err() == nil {
						if err := busy.Do(t.Context(), "orders", time.Minute, work, redlock.Wait(5*time.Second)); err != nil {
							t.Errorf("the busy process: %v", err)
							return
						}
					}
				})

				const calls = 5
				for i := range time.Duration(calls) {
					time.Sleep(1200*ms + i*(c.work+c.distance)/calls) // each call meets another phase of the busy cycle
					k, err := occasional.Acquire(ctx, "orders", time.Minute, redlock.Wait(c.wait))
					require.NoError(t, err, "call %d", i)
					require.NoError(t, k.Release(ctx))
				}
			})
		})
	}
}
