package show

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

// away has nodes a, b, c and so on with these round trips. A node with 0 is dead.
func away(millis ...float64) *result.Result {
	r := resulttest.Sample()
	r.Nodes, r.Quorum = make([]result.Node, len(millis)), len(millis)/2+1
	for i, ms := range millis {
		pings := result.Latencies{Count: int64(100 * ms), P50: 1e3 * ms}
		r.Nodes[i] = result.Node{Node: string(rune('a' + i)), Ping: pings, Usual: pings, LastGate: new(ms > 5)}
	}
	return r
}

func TestSlowNodesAreNamedWithTheirPartInAQuorum(t *testing.T) {
	for want, r := range map[string]*result.Result{
		"a answers in 31.0 ms, 11 × the next: the quorum does not wait for it unless a faster node fails": away(31, 1.5, 2.8),
		"e answers in 9.00 ms, 9 × the next: the quorum does not wait for it unless 2 faster nodes fail":  away(1, 1, 1, 1, 9),

		"WARNING c answers in 9.00 ms, 9 × the next: every quorum waits for it":                  away(0, 1, 9),
		"WARNING c, b answer in 8.00 ms or more, 8 × the next: every quorum waits for 1 of them": away(1, 9, 8),
		"WARNING d answers in 9.00 ms, 9 × the next":                                             away(0, 0, 1, 9),
	} {
		require.Equal(t, want, advised(r, "slow node")+advised(r, "slow nodes"))
	}
	for _, r := range []*result.Result{away(50), away(0), away(0.1, 0.1, 0.9), away(40, 50, 60), away(0, 9, 9)} {
		require.Empty(t, adviseSlow(r))
	}
}

func TestTheMarkIsAdvisedForASlowNodeThatLacksItUnlessAQuorumNeedsTheNode(t *testing.T) {
	spare, needed := away(1, 1, 9), away(0, 1, 9)
	require.NotContains(t, advised(spare, "slow node"), "gate=last")
	spare.Nodes[2].LastGate, needed.Nodes[2].LastGate = new(false), new(false)
	require.Contains(t, advised(spare, "slow node"), "add ?gate=last")
	require.NotContains(t, advised(needed, "slow node"), "gate=last")
}

func TestTilesNameUnusableAndSlowNodes(t *testing.T) {
	r := away(0, 1, 1, 1, 9)
	r.Nodes[1].Refuses = "READONLY"
	require.Contains(t, words(reported(t, r)), "unusable nodes 2 of 5 At the end of the run, a, b could not serve locks, "+
		"so no other node may fail. slow node 9.00 ms e answers in 9.00 ms, 9 × the next: every quorum waits for it.")
	r = away(1, 1, 300)
	r.Nodes[0].Timeline = []result.Pinged{{Answered: 9}, {Failed: 1}, {}}
	r.Nodes[1].Timeline = []result.Pinged{{Failed: 9}, {Answered: 1}, {}}
	require.Contains(t, unusableText(r), "run, a, c could not serve locks, so no quorum is left")
	require.Empty(t, nodeTiles(away(1, 1, 1)))
}

func TestFaultsSayWhatTheyDidToCallers(t *testing.T) {
	r := away(1)
	r.Timeline = []result.Moment{
		{ToMs: 1000, Acquired: 550, Max: 900}, {FromMs: 1000, ToMs: 2000, Failed: 7}, {FromMs: 2000, ToMs: 3000},
	}
	r.Faults = []result.FaultSpan{
		{Fault: "stop:0", Node: "a", FromMs: 100, ToMs: 600},
		{Fault: "cut:0", Node: "a", FromMs: 1500, ToMs: 1501},
		{Fault: "hang:1", Node: "b", FromMs: 2500, ToMs: 2600},
		{Fault: "kill:0", Node: "a", FromMs: 2000, ToMs: 3000},
	}
	for _, text := range []string{words(reported(t, r)), words(rendered(t, r))} {
		require.Contains(t, text, "a was stopped for 500 ms (stop:0): of 550 acquires begun from 0.0 s to 1.0 s, "+
			"none failed; the slowest grant took 900 µs")
		require.Contains(t, text, "a lost its connections (cut:0): of 7 acquires begun from 1.0 s to 2.0 s, 7 failed")
		require.Contains(t, text, "a was down for 1 s (kill:0, overlapping another fault): no acquire began meanwhile")
	}
}

func TestTheDefaultTimeoutIsNotAdvisedForNodesBeyondIt(t *testing.T) {
	r := away(1, 300, 1)
	r.Machine = &result.Machine{StallMs: 30}
	require.Contains(t, advised(r, "node timeout"), "WARNING b answers in 300 ms, so the default, 300 ms, is too short")
}

func TestAFaultCountsTheAcquireThatBeganJustBeforeIt(t *testing.T) {
	r := away(1)
	r.Timeline = []result.Moment{
		{FromMs: 0, ToMs: 900, Acquired: 100, Max: 3e6}, // an earlier fault has held it up
		{FromMs: 900, ToMs: 1000, Acquired: 2, Failed: 1, Max: 2e6},
		{FromMs: 1000, ToMs: 3000, Acquired: 1, Max: 20e3},
	}
	fault := result.FaultSpan{FromMs: 1000.2, ToMs: 2900}
	require.Equal(t, result.Moment{FromMs: 1000, ToMs: 3000, Acquired: 1, Max: 2e6}, during(r, fault))
	require.Contains(t, faultText(&result.Result{Timeline: r.Timeline[:2]}, fault), "2.00 s", "all callers were stuck")
	r.Timeline[1].Max = 50e3
	require.Equal(t, 20e3, during(r, fault).Max, "it may have ended before the fault")
}
