package api

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	remote "github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A SET whose reply is lost may have run: the node is owed a release, and ErrHeld would be wrong.
func TestALostReplyIsADebtNotARefusal(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Mute()
		w.Nodes[1].Mute()
		_, err := l.TryAcquire(t.Context(), "orders", 60*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotEmpty(t, w.Nodes[0].Value("orders"))
		w.Nodes[0].Resume()
		w.Nodes[1].Resume()
		time.Sleep(2500 * time.Millisecond)
		w.RequireNoKey("orders")
		require.Len(t, w.Nodes[0].Commands("SET orders"), 1)
	})
}

// The SETs wait in the sockets; their undo is refused by the overdue workers, and owed before it is
// known that the SETs were cut off.
func TestNodesThatHungForLongerThanTheTTLWakeUpWithNoKeyOfALostAttempt(t *testing.T) {
	for name, open := range openAndNew {
		for hung := 1; hung <= 3; hung++ {
			t.Run(fmt.Sprint(name, ", hung ", hung), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l := open(w)
					for _, f := range w.Nodes[:hung] {
						f.Hang()
					}
					k, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
					if hung == 1 {
						require.NoError(t, err)
						require.NoError(t, k.Release(t.Context()))
					} else {
						require.ErrorIs(t, err, redlock.ErrNoQuorum)
					}
					time.Sleep(time.Minute)
					w.Each((*world.Node).Resume)
					time.Sleep(4 * time.Second)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}

func TestANodeThatHungThroughLostAttemptsWakesUpWithNoneOfTheirKeys(t *testing.T) {
	for _, minutes := range []time.Duration{0, 5} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			for _, f := range w.Nodes[:2] {
				require.NoError(t, f.Server().Set("a", "someone"))
				require.NoError(t, f.Server().Set("b", "someone"))
			}
			w.Nodes[2].Hang()
			for range 5 {
				for _, key := range []string{"a", "b"} {
					_, err := l.TryAcquire(t.Context(), key, 60*time.Second)
					require.ErrorIs(t, err, redlock.ErrHeld)
				}
				time.Sleep(50 * time.Millisecond)
			}
			time.Sleep(minutes * time.Minute)
			w.Nodes[2].Resume()
			time.Sleep(2500 * time.Millisecond)
			require.Empty(t, w.Nodes[2].Value("a"))
			require.Empty(t, w.Nodes[2].Value("b"))
			if len(w.Nodes[2].Commands("SET a")) > 0 { // it did arrive, late
				require.GreaterOrEqual(t, len(w.Nodes[2].Commands("EVALSHA")), 2, "paid twice")
			}
		})
	}
}

func TestDebtsThatExpiredAreNotPaid(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 2*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(5 * time.Second)
		w.Nodes[2].StartEmpty()
		time.Sleep(3 * time.Second)
		require.Empty(t, w.Nodes[2].Commands("orders")[1:], "the acquire alone")
		require.Zero(t, l.Stats().Nodes[2].Debts)
	})
}

func TestNodesThatHungForLongerThanTheTTLWakeUpWithNoKeyOfAReleasedLock(t *testing.T) {
	for name, open := range openAndNew {
		for hung := 1; hung <= 3; hung++ {
			t.Run(fmt.Sprint(name, ", hung ", hung), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					k := w.Hold(open(w), "orders", 10*time.Second)
					time.Sleep(time.Millisecond)
					for _, f := range w.Nodes[:hung] {
						f.Hang()
					}
					_ = k.Renew(t.Context(), 10*time.Second)
					time.Sleep(210 * time.Millisecond)
					_ = k.Release(t.Context())
					time.Sleep(time.Minute)
					w.Each((*world.Node).Resume)
					time.Sleep(4 * time.Second)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}

// The connection breaks while an acquire is on its way. It arrives after the attempt was lost, or even after the TTL.
func TestAnAcquireThatArrivesAfterItsUndoIsTakenBack(t *testing.T) {
	for _, outage := range []time.Duration{10 * time.Millisecond, 10 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[2].Answer(func(c *server.Peer, command string) bool {
				if command == "TIME" {
					c.WriteRaw("nonsense\r\n")
				}
				return command == "TIME"
			})
			require.NoError(t, seam.LayersOf(l).Nodes.Node(2).Ask([]any{"time"}, world.Now(), func(wire.Value, error) {}))
			time.Sleep(10 * time.Microsecond)
			w.Each(func(f *world.Node) { f.Up.Hold() })
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := l.TryAcquire(ctx, "stock", 5*time.Second)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			time.Sleep(outage)
			w.Each(func(f *world.Node) { f.Up.Free() })
			time.Sleep(3 * time.Second)
			w.RequireNoKey("stock")
		})
	}
}

func TestConnectionsThatBreakWhileADebtIsPaidFailNoCall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(time.Hour)
		w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
		for _, n := range seam.LayersOf(l).Nodes.All() {
			n.Owe(remote.Debt{Key: "other", Token: "t", Expires: world.Now().Add(time.Minute)})
		}
		time.Sleep(5 * time.Millisecond)
		w.Each((*world.Node).Cut)
		time.Sleep(5 * time.Millisecond)
		w.Hold(l, "orders", time.Minute)
	})
}

func TestAReleaseIsOwedForAsLongAsTheLongestRenewalLasts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.Nodes[0].Stop()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(10 * time.Second)
		w.Nodes[0].Start()
		require.NotEmpty(t, w.Nodes[0].Value("orders"))
		time.Sleep(3 * time.Second)
		w.RequireNoKey("orders")
	})
}
