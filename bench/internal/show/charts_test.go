package show

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// pingedFor is a node that has answered within 1 ms for so many of the 60 pieces of the eventful run.
func pingedFor(name string, pieces int) result.Node {
	pings := result.Latencies{Count: 1000, P50: 200, P90: 300, P99: 500, P999: 900, Max: 1000}
	n := result.Node{Node: name, Ping: pings, Usual: pings}
	for i := range 60 {
		p := result.Pinged{FromMs: float64(i) * 100, ToMs: float64(i+1) * 100}
		if i < pieces {
			p.Answered, p.Max = 20, 1000
		}
		n.Timeline = append(n.Timeline, p)
	}
	return n
}

func runOn(nodes ...result.Node) *result.Result {
	r := eventful()
	r.Nodes, r.Quorum, r.Floor = nodes, len(nodes)/2+1, nil
	return r
}

func textsOf(c chart) string {
	var all []string
	for _, l := range c.Texts {
		all = append(all, l.Text)
	}
	return strings.Join(all, "\n")
}

func pathsOf(c chart, class string) []shape {
	return slices.DeleteFunc(slices.Clone(c.Paths), func(s shape) bool { return s.Class != class })
}

func labelOf(t *testing.T, c chart, text string) label {
	t.Helper()
	i := slices.IndexFunc(c.Texts, func(l label) bool { return l.Text == text })
	require.NotEqual(t, -1, i, "no %q in:\n%s", text, textsOf(c))
	return c.Texts[i]
}

// startOf is the first point of a path.
func startOf(t *testing.T, s shape) (x, y float64) {
	t.Helper()
	_, err := fmt.Sscanf(s.D, "M%f %f", &x, &y)
	require.NoError(t, err)
	return x, y
}

func TestChartsAndTablesAgreeOnTheLongestPing(t *testing.T) {
	for name, stall := range map[string]func(*result.Node){
		"answered in the end":  func(n *result.Node) { n.Ping.Max = 2e6 },
		"pings have timed out": func(n *result.Node) { n.LongestUs, n.Failures = 2e6, 200 },
		"lasts to the end":     func(n *result.Node) { n.SilentUs = 2e6 },
	} {
		t.Run(name, func(t *testing.T) {
			n := pingedFor("a:1", 60)
			stall(&n)
			for _, node := range []result.Node{n, {Node: "seed:1", Kind: result.Cluster, Primaries: []result.Node{n}}} {
				r := runOn(node)
				require.Regexp(t, `a:1 .* 2\.00 s`, rendered(t, r))
				require.Equal(t, "2.00 s", nodesGrid(r).Rows[0][8].Text)
				require.Contains(t, textsOf(timelineChart(r, wide)), "longest 2.00 s")
				c := nodesChart(r, wide)
				require.Contains(t, c.Desc, "longest 2.00 s")
				x, _ := startOf(t, pathsOf(c, "cross")[1]) // the first is in the legend
				require.Greater(t, x, labelOf(t, c, "1 s").X)
			}
		})
	}
}

func TestANodeThatWasDownDoesNotLookHealthyInItsChart(t *testing.T) {
	down := pingedFor("b:1", 60)
	down.Failures = 1234
	for _, c := range pageOf(runOn(pingedFor("a:1", 60), down)).NodeCharts {
		require.Contains(t, textsOf(c), "1,234 failed")
		require.Contains(t, c.Desc, "1,234 failed")
		require.Equal(t, 1, strings.Count(textsOf(c)+"\n", "failed\n"))
	}
}

func TestAStripShowsTheSilenceInWhichTheRunEnded(t *testing.T) {
	n := pingedFor("a:1", 40)
	n.SilentUs = 2e6 // within the node timeout, so no ping has failed
	c := timelineChart(runOn(n), wide)
	require.Empty(t, slices.DeleteFunc(pathsOf(c, "failed"), func(s shape) bool {
		_, y := startOf(t, s)
		return y < labelOf(t, c, "a:1").Y
	}))
	var from, until, tallest float64
	for _, bar := range pathsOf(c, "strip") {
		var left, bottom, right, top float64
		_, err := fmt.Sscanf(bar.D, "M%f %fH%fV%f", &left, &bottom, &right, &top)
		require.NoError(t, err)
		if bottom-top > tallest+0.5 {
			from, until, tallest = left, right, bottom-top
		}
	}
	require.InDelta(t, labelOf(t, c, "4 s").X, from, 1)
	require.InDelta(t, labelOf(t, c, "6 s").X, until, 1)
}

func TestStripsOfManyNodesKeepTheWorstAndSaySo(t *testing.T) {
	var nodes []result.Node
	for i := range 11 {
		nodes = append(nodes, pingedFor(fmt.Sprintf("n%d:1", i), 60))
	}
	nodes[9].Failures, nodes[10].SilentUs = 1, 2e6
	texts := textsOf(timelineChart(runOn(nodes...), wide))
	require.Contains(t, texts, "n9:1")
	require.Contains(t, texts, "n10:1")
	require.Contains(t, words(reported(t, runOn(nodes...))), "9 of 11")
	require.NotContains(t, words(reported(t, runOn(nodes[:9]...))), "9 of 9")
}

func TestTheCountOfALonePieceIsDrawn(t *testing.T) {
	r := eventful()
	r.Timeline = r.Timeline[:1]
	for _, line := range pathsOf(timelineChart(r, wide), "line p50") {
		require.Contains(t, line.D, "L", "a path that only moves draws nothing")
	}
}

func TestTheFigureOfASweepStandsAtItsMedian(t *testing.T) {
	s := sampleSweep(result.OverNodes).Sweep
	s.Runs[0].Results[result.Cycle].PerSecond = 20_000 // far from the step's other run
	c := sweepChart(s, wide)
	_, y := startOf(t, pathsOf(c, "mark")[0])
	require.InDelta(t, y, labelOf(t, c, units.Rate(s.Points()[0].Rate().Median)).Y, 12)
}

func TestPageAndTextAgreeOnASmallRate(t *testing.T) {
	r := eventful()
	r.Results[result.Acquire].PerSecond = 0.3
	for _, text := range []string{reported(t, r), rendered(t, r)} {
		require.Contains(t, words(text), "acquire 12,345 0.30 ")
	}
}
