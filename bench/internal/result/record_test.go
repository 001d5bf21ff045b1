package result

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestErrorsAreClassifiedByTheGravestClass(t *testing.T) {
	for want, err := range map[errorClass]error{
		held:      fmt.Errorf("acquire: %w", redlock.ErrHeld),
		noQuorum:  fmt.Errorf("acquire: %w", redlock.ErrNoQuorum),
		cancelled: errors.Join(redlock.ErrNoQuorum, context.Canceled),
		lost:      errors.Join(redlock.ErrLost, context.Canceled),
		other:     redlock.ErrClosed,
	} {
		require.Equal(t, want, classify(err), "%v", err)
	}
	require.Equal(t, cancelled, classify(context.DeadlineExceeded))
}

func TestFailuresAreKeptApartFromSuccesses(t *testing.T) {
	r := NewRecorder(time.Second)
	r.Note(Acquire, time.Millisecond, nil)
	r.Note(Acquire, time.Second, redlock.ErrHeld)
	r.Note(Acquire, 2*time.Second, fmt.Errorf("later: %w", redlock.ErrHeld))
	r.Note(Renew, time.Hour, redlock.ErrLost)
	require.EqualValues(t, 1, r.Successes[Acquire].TotalCount())
	require.InDelta(t, 1000, LatenciesOf(r.Successes[Acquire]).Max, 10)
	require.EqualValues(t, 2, r.Failures[Acquire][held].Latencies.TotalCount())
	require.Equal(t, redlock.ErrHeld, r.Failures[Acquire][held].example, "the first one")
	require.EqualValues(t, 1, r.Failures[Renew][lost].Latencies.TotalCount(), "beyond the longest latency still counts")
	require.Nil(t, r.Failures[Acquire][noQuorum])
}

func TestCallersAreMergedWithoutLoss(t *testing.T) {
	total := NewRecorder(time.Second)
	for i := range 3 {
		r := NewRecorder(time.Second)
		for n := range 100 {
			r.Note(Acquire, time.Duration(100*i+n+1)*time.Microsecond, nil)
		}
		r.Note(Release, time.Millisecond, fmt.Errorf("caller %d: %w", i, redlock.ErrNoQuorum))
		r.Locks.Add(5)
		total.Add(r)
	}
	got := LatenciesOf(total.Successes[Acquire])
	require.EqualValues(t, 300, got.Count)
	require.InEpsilon(t, 150, got.P50, 0.01)
	require.InEpsilon(t, 297, got.P99, 0.01)
	require.InEpsilon(t, 300, got.Max, 0.01)
	require.EqualValues(t, 3, total.Failures[Release][noQuorum].Latencies.TotalCount())
	require.ErrorContains(t, total.Failures[Release][noQuorum].example, "caller 0")
	require.EqualValues(t, 15, total.Locks.Load())
}
