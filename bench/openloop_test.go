package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhatNoCallerWasFreeForIsNotStarted(t *testing.T) {
	t.Parallel()
	// One caller that waits for nodes that are not there can begin a few of the 50 at most.
	status, r, _ := runJSON(t, t.Context(), "-nodes", unreachable(t), "-rate", "100", "-d", "500ms", "-c", "1", "-wait", "2s")
	require.Equal(t, exitNothing, status)
	require.EqualValues(t, 50, r.Schedule.Scheduled)
	require.Positive(t, r.Schedule.NotStarted)
	var failed, onTime int64
	for _, f := range r.Failures {
		failed += f.Count
		if f.Class == "not started" {
			require.Equal(t, r.Schedule.NotStarted, f.Count)
		}
	}
	for _, m := range r.Timeline {
		onTime += m.Failed
	}
	require.EqualValues(t, 50, failed)
	require.EqualValues(t, 50, onTime)
}
