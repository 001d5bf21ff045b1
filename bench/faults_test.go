package main

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/redistest"
)

// between sums up the pieces of the time line that lie in the given milliseconds.
func between(r result.Result, from, to float64) result.Moment {
	sum := result.Moment{FromMs: from, ToMs: to}
	for _, m := range r.Timeline {
		if m.FromMs >= from && m.ToMs <= to {
			sum.Acquired += m.Acquired
			sum.Failed += m.Failed
			sum.Max = max(sum.Max, m.Max)
		}
	}
	return sum
}

func TestOutageAppearsInTheRightPiecesOfTheTimeLine(t *testing.T) {
	redistest.ForTest(t, 1)[0].PauseForTest(t) // skips where there is none, or none that can be paused
	undisturbed(t, func(try *assert.CollectT) {
		status, r, stderr := runJSON(t, t.Context(), "-spawn", "3", "-rate", "200", "-d", "3s", "-wait", "250ms",
			"-fault", "stop:0@500ms+500ms,stop:0@1500ms+500ms,stop:1@1500ms+500ms")
		require.Equal(try, exitMeasured, status, stderr)
		require.Equal(try, "open", r.Inputs.Loop)
		require.Equal(try, 200, r.Inputs.Rate)
		require.Len(try, r.Timeline, 30)
		require.Len(try, r.Faults, 3)
		for i, at := range []float64{500, 1500, 1500} {
			f := r.Faults[i]
			require.Empty(try, f.Error)
			require.InDelta(try, at, f.FromMs, 100)
			require.InDelta(try, at+500, f.ToMs, 100)
		}
		require.Less(try, between(r, 0, 1400).Failed, int64(20), "one node of three may be stopped; else 100 fail")
		during, after := between(r, 1500, 2000), between(r, 2500, 3000)
		require.Positive(try, during.Failed, "those that began more than the wait before the end")
		require.Positive(try, during.Acquired, "those that waited for the end")
		require.Greater(try, during.Max, 100e3)
		require.Less(try, r.Timeline[29].P50, during.Max/2)
		require.EqualValues(try, 100, after.Acquired+after.Failed)
		whole := between(r, 0, 3000)
		require.EqualValues(try, 600, whole.Acquired+whole.Failed, "every start of the schedule is somewhere")
		require.EqualValues(try, 600, r.Schedule.Scheduled)
		require.GreaterOrEqual(try, r.Results[result.Acquire].Max, during.Max*0.98)
	})
}

func TestFaultsOfEveryKindAreDoneAndOver(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	undisturbed(t, func(try *assert.CollectT) {
		status, r, stderr := runJSON(t, t.Context(), "-rtt", "0s,1ms,2ms", "-d", "1500ms", "-ttl", "200ms",
			"-fault", "kill:0@100ms,restart:0@200ms,delay:1=5ms@100ms+200ms,hang:2@300ms+200ms,cut:1@600ms,delay:2=3ms@700ms")
		require.Equal(try, exitMeasured, status, stderr)
		require.Len(try, r.Faults, 6)
		ends := map[string]float64{}
		for _, f := range r.Faults {
			require.Empty(try, f.Error, f.Fault)
			ends[f.Fault] = f.ToMs
		}
		for fault, end := range map[string]float64{"kill:0@100ms": 200, "delay:1=5ms@100ms+200ms": 300} {
			require.GreaterOrEqual(try, ends[fault], end, fault)
			require.Less(try, ends[fault], r.MeasuredMs, "%s: it may end late on a busy machine, but before the run", fault)
		}
		require.InDelta(try, r.MeasuredMs, ends["delay:2=3ms@700ms"], 100, "until the end of the run")
		require.Positive(try, r.Nodes[0].Failures)
		require.Equal(try, []float64{0, 1, 2}, []float64{r.Nodes[0].RTTMs, r.Nodes[1].RTTMs, r.Nodes[2].RTTMs})
		require.Positive(try, r.Locks())
	})
}

func TestInterruptEndsFaultsAndSaysSo(t *testing.T) {
	redistest.ForTest(t, 1)[0].PauseForTest(t) // skips where there is none, or none that can be paused
	undisturbed(t, func(try *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		status, r, stderr := runJSON(t, ctx, "-spawn", "3", "-rate", "100", "-d", "1m", "-fault", "stop:0@100ms+50s,stop:1@30s+1s")
		require.Equal(try, exitInterrupted, status)
		require.Regexp(try, `^bench: interrupted after .* of 1m: the result is partial\n$`, stderr)
		require.True(try, r.Partial)
		require.Len(try, r.Faults, 1, "the other was not begun")
		require.Less(try, r.Faults[0].ToMs, 3000.0)
		require.LessOrEqual(try, len(r.Timeline), 35)
	})
}
