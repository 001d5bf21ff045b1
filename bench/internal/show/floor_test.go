package show

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestTheTextSaysWhyThereIsNoFloor(t *testing.T) {
	for want, change := range map[string]func(*result.Result){
		"took 450 µs (p50), which is less time than a ping to the 2nd fastest node, b (2.00 ms)": func(*result.Result) {},

		"no network to wait for": func(r *result.Result) { r.Inputs.Nodes = "embedded" },
		"without -contend":       func(r *result.Result) { r.Inputs.Contend = true },
		"no lock was taken":      func(r *result.Result) { r.Results[result.Acquire].Count = 0 },
		"too few nodes":          func(r *result.Result) { r.Nodes[0].Refuses, r.Nodes[1].Refuses = "OOM", "OOM" },
	} {
		r := away(1, 2, 3)
		r.Floor = nil
		change(r)
		require.Contains(t, words(rendered(t, r)), want)
	}
}

func TestFloorAndAdviceCountOnlyNodesThatVote(t *testing.T) {
	acquired := result.Latencies{Count: 100, P50: 21e3}
	for name, change := range map[string]func(*result.Node){
		"refusing":  func(n *result.Node) { n.Refuses = "OOM" },
		"restarted": func(n *result.Node) { n.Withheld = &result.Withheld{Attempts: 100, AtEnd: true} },
	} {
		r := away(1, 1, 20)
		change(&r.Nodes[0])
		r.Results[result.Acquire].Latencies, r.Floor = acquired, result.FloorOf(r.Nodes, r.Quorum, acquired)
		require.Contains(t, floorSentence(r), "The floor is 20.0 ms: the p50 of pings to the 2nd fastest node that votes, c.", name)
		require.Contains(t, advised(r, "slow node"), "every quorum waits for it", name)
		require.Equal(t, "WARNING 3 nodes, quorum 2. At the end of the run, a could not serve locks, so no other node may fail",
			advised(r, "fault tolerance"), name)
	}
}

func TestANodeThatGotItsVoteEarlyInTheRunCounts(t *testing.T) {
	r := away(1, 2, 20)
	r.Nodes[0].Withheld = &result.Withheld{Attempts: 10, Reason: "started 9s ago"}
	require.Equal(t, "b", result.FloorOf(r.Nodes, r.Quorum, result.Latencies{Count: 100, P50: 3e3}).Node)
	require.Contains(t, advised(r, "fault tolerance"), "works with up to 1 failed node")
	require.Contains(t, rendered(t, r), "a had no vote in 10 attempts: started 9s ago")
}
