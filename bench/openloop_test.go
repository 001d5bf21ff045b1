package main

import (
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/redistest"
)

func TestOpenLoopStartsWhatTheScheduleSays(t *testing.T) {
	undisturbed(t, func(try *assert.CollectT) {
		status, r, stderr := runJSON(t, t.Context(), "-embed", "-rate", "100", "-d", "500ms", "-c", "20")
		require.Equal(try, exitMeasured, status, stderr)
		require.Equal(try, "open", r.Inputs.Loop)
		require.Equal(try, 750.0, r.Inputs.WaitMs)
		require.EqualValues(try, 50, r.Schedule.Scheduled)
		require.Len(try, r.Timeline, 5)
		for _, m := range r.Timeline {
			require.EqualValues(try, 10, m.Acquired+m.Failed, "a busy machine may fail some, and forgets none")
		}
		require.Contains(try, r.Notes[0], "scheduled start")
	})
}

func TestBacklogCountsFromTheSchedule(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs delays that are right to the millisecond, and timers of Windows are not")
	}
	redistest.ForTest(t, 1) // skips where there is none
	undisturbed(t, func(try *assert.CollectT) {
		// One caller, three round trips of 5 ms each: some 60 cycles a second, of 90.
		status, r, stderr := runJSON(t, t.Context(), "-rtt", "5ms,5ms,5ms", "-rate", "90", "-d", "1s", "-c", "1")
		require.Equal(try, exitMeasured, status, stderr)
		require.EqualValues(try, 90, r.Schedule.Scheduled)
		require.Positive(try, r.Schedule.NotStarted)
		require.Positive(try, r.Schedule.Late)
		require.Greater(try, r.Results[result.Acquire].P50, 50e3, "most of it the time before it was begun")
		require.Less(try, r.Results[result.Release].P50, 50e3, "from its own start")
		require.Greater(try, r.Timeline[9].Failed+r.Timeline[8].Failed, int64(10), "not started")
	})
}

func TestWhatNoCallerWasFreeForIsNotStarted(t *testing.T) {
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
