package show

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

// stalled has three quick nodes, of which two have stalled for so long. Beside three refusals, calls have timed out.
func stalled(millis float64, timedOut int64) *result.Result {
	r := quorumOf(1_400, "a:1", "b:1", "c:1")
	r.Nodes[0].LongestUs, r.Nodes[1].LongestUs = 0.9e3*millis, 1e3*millis
	r.Machine = &result.Machine{StallMs: 2}
	r.Failures = append(r.Failures, result.Failed{
		Operation: "acquire", Class: "no quorum", Latencies: result.Latencies{Count: timedOut}, TimedOut: timedOut,
	})
	return r
}

func TestTheAdvisedTimeoutOutlastsTheStalls(t *testing.T) {
	require.Equal(t, "WARNING at least 1 s, 1.5 times a quorum's longest stall (a:1, 540 ms). The default, 300 ms, is too short: "+
		"set WithNodeTimeout to 1 s. That would have avoided 92 of 95 failures", advised(stalled(600, 92), "node timeout"))
	require.Equal(t, "at least 60 ms, 1.5 times a quorum's longest stall (a:1, 36.0 ms). The default, 300 ms, is enough",
		advised(stalled(40, 0), "node timeout"))
	require.Contains(t, advised(stalled(6, 0), "node timeout"), "at least 10 ms: a process can be paused")

	long := stalled(3000, 92)
	require.Contains(t, advised(long, "node timeout"), "to 5 s. With the ttl below, that would have avoided 92 of")
	require.Contains(t, advised(long, "ttl"), "these nodes need 50 s")

	short := stalled(600, 92)
	for i := range short.Nodes {
		short.Nodes[i].Usual.Count = 400
	}
	require.Contains(t, advised(short, "node timeout"), "set WithNodeTimeout to 1 s")

	short.Nodes[2] = result.Node{Node: "c:1", Failures: 9}
	require.Contains(t, advised(short, "node timeout"), "would have avoided up to 92 of")
}

func TestAStallOfAMinorityIsNamedButNotOutlasted(t *testing.T) {
	r := stalled(3000, 0)
	r.Nodes[0].LongestUs = 0
	require.Equal(t, "b:1 gave no answer for up to 3.00 s, which matters only while another node is down", advised(r, "stalls"))
	require.NotContains(t, advised(r, "node timeout")+advised(r, "ttl"), "too short")

	r.Nodes[0].LongestUs = 400e3
	require.Contains(t, advised(r, "node timeout"), "set WithNodeTimeout to 600 ms", "a quorum may have stalled for 400 ms")
	r.Nodes[0] = result.Node{Node: "a:1", Failures: 9}
	require.Contains(t, advised(r, "node timeout"), "set WithNodeTimeout to 5 s", "another node is down")
}

func TestOnABusyMachineOnlyAFarLongerStallIsTheNodes(t *testing.T) {
	r := stalled(600, 92)
	r.Machine.StallMs = 40
	require.Contains(t, advised(r, "node timeout"), "set WithNodeTimeout to 1 s")
	r.Machine.StallMs = 400
	require.Equal(t, "WARNING this machine was too busy to tell why 92 calls timed out. Measure on a quiet one",
		advised(r, "node timeout"))
	require.Empty(t, advised(r, "stalls"))
}

func TestAdviceNeverContradictsCallsThatTimedOut(t *testing.T) {
	require.Regexp(t, `^WARNING unknown: 92 calls timed out although .* -node-timeout 2s -ttl 10s$`,
		advised(stalled(3, 92), "node timeout"))

	outage := stalled(60_000, 92)
	require.Contains(t, advised(outage, "node timeout"), "WARNING unknown: 92 calls timed out, and too many nodes were out of")
	require.Contains(t, advised(outage, "stalls"), "b:1 gave no answer for 60.0 s, which no node timeout should outlast")
	require.Contains(t, advised(outage, "ttl"), "for renewals, unless a quorum stands still as b:1 did")

	faults := stalled(600, 92)
	faults.Faults = []result.FaultSpan{{Node: "a:1"}, {Node: "b:1"}}
	require.Contains(t, advised(faults, "node timeout"), "That leaves out the faults, with which 92 calls timed out")

	shortTTL := stalled(120, 92)
	shortTTL.Inputs.TTLMs = 200
	require.Contains(t, advised(shortTTL, "node timeout"), "is enough. With the ttl below, that would have avoided 92")
}

func TestOnlyAStallThatLeftNoQuorumExplainsFailures(t *testing.T) {
	r := stalled(600, 92)
	r.Nodes[0].LongestUs = 0
	require.Contains(t, advised(r, "node timeout"), "unknown: 92 calls timed out although a quorum answered")

	r = stalled(600, 92)
	r.Nodes[2].LongestUs = 11e6
	require.Contains(t, advised(r, "node timeout"), "to 1 s. That would have avoided up to 92 of", "beside an outage")
}

func TestAStallAtTheEndOfTheRunIsNamedButHasNoKnownLength(t *testing.T) {
	r := stalled(300, 92)
	r.Nodes[0].SilentUs, r.Nodes[1].SilentUs = 200e3, 200e3
	require.Contains(t, advised(r, "node timeout"), "would have avoided 92 of", "it is like the others so far")

	r.Nodes[0].SilentUs, r.Nodes[1].SilentUs = 3.8e6, 3.8e6
	require.Contains(t, advised(r, "stalls"), "b:1 gave no answer for the last 3.80 s of the run")
	require.Regexp(t, `^WARNING unknown: 92 calls .* silent at the end of the run`, advised(r, "node timeout"))
	require.Regexp(t, `\nb:1 .* 3\.80 s +0\n`, rendered(t, r))
}

func TestStallsMakeNeitherAFloorNorASlowNode(t *testing.T) {
	r := stalled(800, 0)
	r.Nodes[0].Ping.P50, r.Nodes[1].Ping.P50 = 98e3, 98e3
	r.Floor = result.FloorOf(r.Nodes, r.Quorum, result.Latencies{Count: 1, P50: 300})
	require.Contains(t, floorSentence(r), "The floor is 77.8 µs: the p50 of pings to the 2nd fastest node, b:1, stalls aside.")
	require.Empty(t, adviseSlow(r))
}

func TestAStallThatOnlyCallsMeetIsOutlastedToo(t *testing.T) {
	r := stalled(3, 0)
	r.LongestCallUs = 600e3
	require.Contains(t, advised(r, "node timeout"), "at least 1 s, 1.5 times a quorum's longest stall (a call, 600 ms)")
	require.Equal(t, "a call took 600 ms, far longer than any ping", advised(r, "stalls"))

	r = stalled(600, 0)
	r.LongestCallUs = 750e3 // with its retries
	require.Contains(t, advised(r, "node timeout"), "(a:1, 540 ms)")
}

func TestTablesAndPagesShowStalls(t *testing.T) {
	r := stalled(2500, 0)
	require.Contains(t, words(reported(t, r)), "longest stall 2.50 s a:1 gave no answer for up to 2.25 s; b:1 gave no answer for up to 2.50 s.")
	require.Regexp(t, `\nb:1 .* 2\.50 s +0\n`, rendered(t, r))

	swept := &result.SweepResult{Sweep: result.Sweep{Over: result.OverCallers, Runs: []*result.Result{stalled(3, 0), r}}}
	var table, page strings.Builder
	require.NoError(t, WriteSweepTable(&table, swept))
	require.NoError(t, WriteSweepPage(&page, swept))
	for _, text := range []string{table.String(), page.String()} {
		require.Contains(t, words(text), "1 of 2 runs met a stall, which medians and percentiles hide. "+
			"The longest was 2.50 s (b:1, with 16 callers).")
	}
}
