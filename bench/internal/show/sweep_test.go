package show

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func TestPartialSweepsAreShownAsSuch(t *testing.T) {
	for _, runs := range []int{0, 1} {
		swept := sampleSweep(result.OverCallers)
		swept.Partial, swept.Sweep.Runs = true, swept.Sweep.Runs[:runs]
		var table bytes.Buffer
		require.NoError(t, WriteSweepTable(&table, swept))
		require.Contains(t, table.String(), "PARTIAL")
		require.Len(t, drawings(t, sweepReported(t, swept)), 2)
	}
}

func sweepReported(t *testing.T, swept *result.SweepResult) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, WriteSweepPage(&b, swept))
	return b.String()
}

// sampleSweep is a sweep of two runs whose rates double from step to step.
func sampleSweep(over string) *result.SweepResult {
	swept := &result.SweepResult{Tool: "redlock-bench", Format: result.Format, Sweep: result.Sweep{Over: over}}
	for run := range 2 {
		for i, step := range result.Steps(over) {
			r := resulttest.Sample()
			r.Inputs.Callers = step.Callers
			if over == result.OverNodes {
				r.Inputs.Callers, r.Nodes = 16, make([]result.Node, step.Nodes)
			}
			r.Nodes[0].RTTMs = float64(step.RTT / time.Millisecond)
			r.Results[result.Cycle].PerSecond = float64((1000 + 10*run) << i)
			swept.Sweep.Runs = append(swept.Sweep.Runs, r)
		}
	}
	return swept
}

func TestSweepPageShowsThroughputWithLabelledAxes(t *testing.T) {
	for over, axis := range map[string]string{result.OverCallers: "callers, logarithmic scale", result.OverNodes: "nodes"} {
		page := sweepReported(t, sampleSweep(over))
		charts := drawings(t, page)
		require.Len(t, charts, 2, "for wide and narrow screens")
		for _, chart := range charts {
			require.Contains(t, chart, ">Throughput against "+over+"</title>")
			require.Contains(t, chart, ">full cycles a second</text>")
			require.Contains(t, chart, ">"+axis+"</text>")
			require.Equal(t, len(result.Steps(over)), strings.Count(chart, `class="mark"`), "a point for each step")
		}
		text := words(page)
		require.Equal(t, over == result.OverNodes, strings.Contains(text, "All nodes share this machine"))
		require.Contains(t, text, over+" cycles a second acquire p50 acquire p99 failed calls 1 1,005 (1,000–1,010) 450 µs 1.23 ms 6")
		require.Contains(t, text, "acquire, held, for example: redlock: acquire")
		for _, outside := range []string{"<script", "src=", "href=", "http://", "https://"} {
			require.NotContains(t, page, outside)
		}
	}
}

func TestSweepPageEscapesWhatItWasGiven(t *testing.T) {
	swept := sampleSweep(result.OverNodes)
	swept.Sweep.Runs[0].Failures[0].Example = "<script>alert(1)</script>"
	page := sweepReported(t, swept)
	require.NotContains(t, page, "<script")
	require.NotContains(t, page, "ZgotmplZ")
}

func TestSweepOverRoundTripsIsTwoHeatMaps(t *testing.T) {
	swept := sampleSweep(result.OverRTTs)
	text := words(sweepReported(t, swept))
	require.Contains(t, text, "full cycles a second away 1 caller 16 callers 256 callers 4,096 callers 1 ms 1,005 2,010 4,020 8,040 5 ms 16,080")
	require.Contains(t, text, "acquire p50 / round trip away 1 caller 16 callers 256 callers 4,096 callers 1 ms 0.45 ×")
	swept.Sweep.Runs = swept.Sweep.Runs[:6]
	require.Contains(t, words(sweepReported(t, swept)), "5 ms 16,000 32,000 - -", "interrupted in the second row")
	for i := range swept.Sweep.Runs[0].Results {
		swept.Sweep.Runs[0].Results[i] = result.OperationResult{}
	}
	text = words(sweepReported(t, swept))
	require.Contains(t, text, "4,096 callers 1 ms 0 2,000 ", "no lock was taken")
	require.Contains(t, text, "4,096 callers 1 ms - 0.45 ×", "and so none in no time")
}

func TestSweepOverCallersSaysWhereItBends(t *testing.T) {
	swept := sampleSweep(result.OverCallers)
	for i, r := range swept.Sweep.Runs {
		r.Results[result.Cycle].PerSecond = []float64{1, 4, 16, 50, 60, 58, 57}[i%7]
	}
	require.Equal(t, "Throughput reaches 80 % of its best with 64 callers. With 4,096 it is 95 % of the best.", growth(swept.Sweep))
}
