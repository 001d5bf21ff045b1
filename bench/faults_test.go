package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// Package load checks the exact figures of an outage in virtual time.
func TestStoppedMajorityHoldsUpAcquiresForTheReportedTime(t *testing.T) {
	long.Test(t)
	t.Parallel()
	redistest.ForTest(t, 1)[0].PauseForTest(t) // skips where there is none, or none that can be paused
	status, r, stderr := runJSON(t, t.Context(), "-spawn", "3", "-rate", "50", "-d", "4s", "-fault", "stop:0@1s+1500ms,stop:1@1s+1500ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, 50, r.Inputs.Rate)
	require.Len(t, r.Timeline, 40)
	require.Len(t, r.Faults, 2)
	for _, f := range r.Faults {
		require.Empty(t, f.Error)
		require.GreaterOrEqual(t, f.FromMs, 1000.0)
		require.Less(t, f.FromMs, 2000.0)
		require.GreaterOrEqual(t, f.ToMs, 2500.0)
		require.Less(t, f.ToMs, 3500.0)
	}
	during := r.Timeline[20]
	require.EqualValues(t, 5, during.Acquired)
	require.Greater(t, during.P50, 400e3, "from 2.1 s at the latest until the nodes go on")
}

func TestFaultsOfEveryKindAreDoneAndOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	redistest.ForTest(t, 1) // skips where there is none
	status, r, stderr := runJSON(t, t.Context(), "-rtt", "0s,1ms,2ms", "-d", "3s", paced,
		"-fault", "kill:0@100ms,restart:0@1s,delay:1=5ms@100ms+200ms,hang:2@300ms+200ms,cut:1@600ms,delay:2=3ms@700ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.Len(t, r.Faults, 6)
	ends := map[string]float64{}
	for _, f := range r.Faults {
		require.Empty(t, f.Error, f.Fault)
		ends[f.Fault] = f.ToMs
	}
	for fault, end := range map[string]float64{"kill:0@100ms": 1000, "delay:1=5ms@100ms+200ms": 300} {
		require.GreaterOrEqual(t, ends[fault], end, fault)
		require.Less(t, ends[fault], r.MeasuredMs, "%s: it may end late on a busy machine, but before the run", fault)
	}
	require.GreaterOrEqual(t, ends["delay:2=3ms@700ms"], r.MeasuredMs, "until the end of the run")
	require.Positive(t, r.Nodes[0].Failures)
	require.Equal(t, []float64{0, 1, 2}, []float64{r.Nodes[0].RTTMs, r.Nodes[1].RTTMs, r.Nodes[2].RTTMs})
	require.Positive(t, r.Locks())
}

func TestInterruptEndsFaultsAndSaysSo(t *testing.T) {
	t.Parallel()
	redistest.ForTest(t, 1)[0].PauseForTest(t) // skips where there is none, or none that can be paused
	status, stdout, stderr := runInterrupted(t, "-spawn", "3", "-hold", "500ms", "-d", "1m", "-fault", "stop:0@0s+50s,stop:1@40s+1s", "-json")
	require.Equal(t, exitInterrupted, status, stderr)
	runs, err := result.Parse([]byte(stdout))
	require.NoError(t, err)
	r := runs[0]
	require.Regexp(t, `^bench: interrupted after .* of 1m: the result is partial\n$`, stderr)
	require.True(t, r.Partial)
	require.Len(t, r.Faults, 1, "the other was not begun")
	require.Less(t, r.Faults[0].ToMs, 40_000.0)
	require.InDelta(t, r.MeasuredMs, r.Timeline[len(r.Timeline)-1].ToMs, 0.001)
}
