package redlock

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHungNodeLeavesTimeToRepeatARound(t *testing.T) {
	for name, call := range lockCalls {
		if name == "inspect" { // it wants an answer from every node
			continue
		}
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				k := w.hold(l, "orders", time.Minute)
				time.Sleep(10 * time.Millisecond)
				w.nodes[2].Hang()
				w.nodes[0].Deafen()
				require.NoError(t, call(t.Context(), l, k, time.Minute))
			})
		})
	}
}

func TestAcquireIsRepeatedIfItsConfirmationFails(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[1].Delay(20 * time.Millisecond)
		w.nodes[2].Deafen()
		time.AfterFunc(2*time.Millisecond, w.nodes[2].Cut)
		time.AfterFunc(5*time.Millisecond, w.nodes[0].Stop)
		w.hold(l, "orders", time.Minute)
	})
}

func TestRenewalThatHeardTooFewNodesHealsNone(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(10 * time.Millisecond)
		for i, f := range w.nodes {
			f.Server().FlushAll()
			f.Delay(time.Duration(i) * 10 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, k.Renew(ctx, time.Minute), context.DeadlineExceeded)
		time.Sleep(100 * time.Millisecond)
		w.keyless("orders")
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), ErrLost)
	})
}

func TestRenewalDoesNotSpinOnNodesThatCannotBeHealed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.all(func(f *fakeNode) {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "SET ") {
					return "OOM"
				}
				return ""
			})
			f.RestartEmpty()
		})
		require.ErrorContains(t, k.Renew(t.Context(), time.Minute), "had lost the key in a restart")
		require.Less(t, len(w.nodes[0].Commands(" extend ")), 10)
	})
}

func TestRepeatedReleaseWithinMinHoldNeedsAQuorumThatKeepsTheKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.nodes[2].store("nightly", "other", time.Minute)
		k := w.hold(w.open(), "nightly", time.Second, MinHold(time.Minute))
		time.Sleep(10 * time.Millisecond)
		w.nodes[0].Deafen()
		time.AfterFunc(5*time.Millisecond, w.nodes[0].Stop)
		require.ErrorIs(t, k.Release(t.Context()), ErrNoQuorum)
	})
}

func TestFirstContactAndItsRoundsTakeHalfOfTheTTLAtMost(t *testing.T) {
	for trip := 20 * time.Millisecond; trip < 200*time.Millisecond; trip += 30 * time.Millisecond {
		inWorld(t, 3, func(t *testing.T, w *world) {
			w.all(func(f *fakeNode) { f.Delay(trip) })
			begin := time.Now()
			_, _ = w.openNow().TryAcquire(t.Context(), "orders", 400*time.Millisecond)
			require.LessOrEqual(t, time.Since(begin), 200*time.Millisecond)
		})
	}
}
