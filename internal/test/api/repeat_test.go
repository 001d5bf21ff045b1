package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestHungNodeLeavesTimeToRepeatARound(t *testing.T) {
	for name, call := range lockCalls {
		if name == "inspect" { // it wants an answer from every node
			continue
		}
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				k := w.Hold(l, "orders", time.Minute)
				time.Sleep(10 * time.Millisecond)
				w.Nodes[2].Hang()
				w.Nodes[0].Deafen()
				require.NoError(t, call(t.Context(), l, k, time.Minute))
			})
		})
	}
}

func TestAcquireIsRepeatedIfItsConfirmationFails(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Delay(20 * time.Millisecond)
		w.Nodes[2].Deafen()
		time.AfterFunc(2*time.Millisecond, w.Nodes[2].Cut)
		time.AfterFunc(5*time.Millisecond, w.Nodes[0].Stop)
		w.Hold(l, "orders", time.Minute)
	})
}

func TestRenewalThatHeardTooFewNodesHealsNone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(10 * time.Millisecond)
		for i, f := range w.Nodes {
			f.Server().FlushAll()
			f.Delay(time.Duration(i) * 10 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, k.Renew(ctx, time.Minute), context.DeadlineExceeded)
		time.Sleep(100 * time.Millisecond)
		w.RequireNoKey("orders")
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

func TestRenewalDoesNotSpinOnNodesThatCannotBeHealed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "SET ") {
					return "OOM"
				}
				return ""
			})
			f.RestartEmpty()
		})
		require.ErrorContains(t, k.Renew(t.Context(), time.Minute), "had lost the key in a restart")
		require.Less(t, len(w.Nodes[0].Commands(" extend ")), 10)
	})
}

func TestRepeatedReleaseWithinMinHoldNeedsAQuorumThatKeepsTheKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Store("nightly", "other", time.Minute)
		k := w.Hold(w.Open(), "nightly", time.Second, redlock.MinHold(time.Minute))
		time.Sleep(10 * time.Millisecond)
		w.Nodes[0].Deafen()
		time.AfterFunc(5*time.Millisecond, w.Nodes[0].Stop)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestFirstContactAndItsRoundsTakeHalfOfTheTTLAtMost(t *testing.T) {
	for trip := 20 * time.Millisecond; trip < 200*time.Millisecond; trip += 30 * time.Millisecond {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) { f.Delay(trip) })
			begin := time.Now()
			_, _ = w.OpenNow().TryAcquire(t.Context(), "orders", 400*time.Millisecond)
			require.LessOrEqual(t, time.Since(begin), 200*time.Millisecond)
		})
	}
}
