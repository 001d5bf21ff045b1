package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A call reads the clock, is stopped for 300 ms, and only then looks at its nodes.
func TestAnInstantFromBeforeAStallBlamesNoNode(t *testing.T) {
	for _, age := range []time.Duration{5 * time.Millisecond, 500 * time.Millisecond} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			machine := &sleepy{}
			l := w.openBy(machine.now)
			time.Sleep(age)
			k, begin := w.hold(l, "orders", time.Minute), machine.now()
			machine.sleeps(300 * time.Millisecond)
			time.Sleep(20 * time.Millisecond)
			for _, n := range l.nodes {
				require.True(t, n.Answers(begin))
				require.Less(t, n.Pulse.Now()-n.Pulse.At(begin), 25*time.Millisecond)
			}
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

func TestADebtOutlivesItsKeyOnANodeWithASlowClock(t *testing.T) {
	now := after(0)
	k := lockOnHandSetClock(&now, time.Hour)
	onNode := time.Duration(float64(k.ttl)*1.009) + time.Millisecond // within the allowance
	require.False(t, k.expiry().Over(after(onNode)))
	require.True(t, k.expiry().Over(after(k.ttl+k.ttl/50)), "but not for long")
}

func TestAReleaseGoesWhereACutOffRenewalMayStillArrive(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 30*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[2].Hang()
		require.NoError(t, k.Renew(t.Context(), 30*time.Second)) // cut off on node 2
		time.Sleep(time.Second)
		require.NoError(t, w.nodes[2].Server().Set("orders", "someone"))
		k.mu.Lock()
		k.on[2].place = absent // as after a renewal that was refused over another connection
		require.NotZero(t, k.on[2].late)
		k.mu.Unlock()
		w.nodes[2].Server().Del("orders")
		require.NoError(t, k.Release(t.Context()))
		w.nodes[2].Resume() // the renewal heals the key now
		time.Sleep(3 * time.Second)
		w.keyless("orders")
	})
}

// The connection breaks while an acquire is on its way. It arrives after the attempt was lost, or even after the TTL.
func TestAnAcquireThatArrivesAfterItsUndoIsTakenBack(t *testing.T) {
	for _, outage := range []time.Duration{10 * time.Millisecond, 10 * time.Second} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open()
			w.nodes[2].Answer(func(c *server.Peer, command string) bool {
				if command == "TIME" {
					c.WriteRaw("nonsense\r\n")
				}
				return command == "TIME"
			})
			require.NoError(t, l.nodes[2].Ask([]any{"time"}, virtualNow(), func(wire.Value, error) {}))
			time.Sleep(10 * time.Microsecond)
			w.all(func(f *fakeNode) { f.Up.Hold() })
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := l.TryAcquire(ctx, "stock", 5*time.Second)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			time.Sleep(outage)
			w.all(func(f *fakeNode) { f.Up.Free() })
			time.Sleep(3 * time.Second)
			w.keyless("stock")
		})
	}
}

func TestConnectionsThatBreakWhileADebtIsPaidFailNoCall(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		time.Sleep(time.Hour)
		w.all(func(f *fakeNode) { f.Delay(20 * time.Millisecond) })
		for _, n := range l.nodes {
			n.Owe(remote.Debt{Key: "other", Token: "t", Expires: l.clock().Add(time.Minute)})
		}
		time.Sleep(5 * time.Millisecond)
		w.all((*fakeNode).Cut)
		time.Sleep(5 * time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
	})
}
