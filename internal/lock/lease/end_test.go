package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

// A node may take a call out of its queue just before the call is withdrawn.
func TestNoRenewalOrHealingIsSentAfterARelease(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		e := queuedRenewal(l)
		require.NoError(t, l.Release(t.Context(), l.nodes.Now()))
		_, wanted := e.Take(callTo(0))
		require.False(t, wanted)
		_, wanted = (&healing{lease: l}).Take(nil)
		require.False(t, wanted)
	})
}

func TestQueuedCallsOfALostLockAreNotSent(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Second)
		e := queuedRenewal(l)
		e.round.Send(0)
		e.round.Send(1)
		<-l.Context().Done()
		_, wanted := e.Take(callTo(2))
		require.False(t, wanted)
	})
}

func TestALockEndsThoughTheMachineSleepsThroughItsEnd(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		for _, monotonic := range []time.Duration{time.Second, 2 * time.Hour} {
			l, now := leaseOnHandSetClock(w.Open(), time.Hour)
			require.NoError(t, l.Err())
			*now = clock.At(now.Time().Add(monotonic), 2*time.Hour-monotonic)
			require.Zero(t, l.Validity())
			require.ErrorIs(t, l.Err(), ErrLost)
			require.ErrorIs(t, l.Renew(t.Context(), time.Minute, 0), ErrLost)
			require.Zero(t, l.nodes.Node(0).Stats().Queued)
		}
	})
}
