package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// classesOf is an OnWait that writes down whether each reason is an outage.
func classesOf(r *recorder) redlock.AcquireOption {
	return redlock.OnWait(func(reason error) { r.add("outage %v", errors.Is(reason, redlock.ErrNoQuorum)) })
}

// splitForGood stops one of three nodes, and leaves a dead token on another that is not a gate.
func splitForGood(w *world.World) *redlock.Locker {
	l := w.Open()
	w.Nodes[2].Stop()
	w.Nodes[0].Store("stock", newToken("dead"), time.Hour)
	time.Sleep(time.Second)
	require.Equal(w.T, 1, world.GateIndex(l, "stock"))
	return l
}

func TestARivalIsNotCountedOrReportedAsAnOutageWhileANodeIsDown(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[2].Stop()
		lockers := race{2, 3, time.Millisecond, true}.open(w, 1)
		var reasons recorder
		for i := range 10 {
			locks, errs, _ := ask(lockers, func(_ int, l *redlock.Locker) (*redlock.Lock, error) {
				if i%2 == 0 {
					return l.TryAcquire(t.Context(), fmt.Sprint("key", i), time.Minute)
				}
				return l.Acquire(t.Context(), fmt.Sprint("key", i), time.Minute, classesOf(&reasons))
			})
			require.Len(t, locks, 1)
			require.Empty(t, errs)
		}
		require.Equal(t, []string{"outage false"}, slices.Compact(reasons.all()))
		require.Zero(t, lockers[0].Stats().NoQuorum+lockers[1].Stats().NoQuorum)
	})
}

func TestASplitThatLastsIsCountedAndReported(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := splitForGood(w)
		_, err := l.TryAcquire(t.Context(), "stock", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		tried := l.Stats()
		require.Positive(t, tried.NoQuorum)
		require.Zero(t, tried.Held)

		var reasons recorder
		w.StartWaiting(l, "stock", classesOf(&reasons))
		time.Sleep(2 * time.Second)
		require.Equal(t, []string{"outage false", "outage true"}, reasons.all())
		require.Greater(t, l.Stats().NoQuorum, tried.NoQuorum, "while the call still waits")
	})
}

func TestACallThatEndsAfterOneSplitIsCountedByItsResult(t *testing.T) {
	for _, waits := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := splitForGood(w)
			w.Each(func(n *world.Node) { n.Delay(10 * time.Millisecond) })
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var err error
			if waits {
				_, err = l.Acquire(ctx, "stock", time.Minute, redlock.OnWait(func(error) { cancel() }))
			} else {
				time.AfterFunc(15*time.Millisecond, cancel) // after the votes, while it looks for a holder
				_, err = l.TryAcquire(ctx, "stock", time.Minute)
			}
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Len(t, w.Nodes[1].Commands("SET stock"), 1, "a second attempt would be counted by itself")
			require.EqualValues(t, 1, l.Stats().NoQuorum)
		})
	}
}
