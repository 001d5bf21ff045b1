package show

import (
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// floorSentence says how near an acquire is to what the network allows, or why nobody can tell.
func floorSentence(r *result.Result) string {
	voters, acquired := result.Voters(r.Nodes, r.Locks()), r.Results[result.Acquire].P50
	switch {
	case r.Floor != nil:
	case r.Inputs.Nodes == "embedded":
		return "There is no floor: these nodes are in the process of the callers, so there is no network to wait for."
	case r.Inputs.Contend:
		return "There is no floor, because acquires also waited for other callers. Measure without -contend to get one."
	case r.Locks() == 0:
		return "The floor is unknown, because no lock was taken."
	case len(voters) < r.Quorum:
		return "The floor is unknown, because too few nodes answered pings and voted, both for most of the run and at its end."
	default:
		last := voters[r.Quorum-1]
		return fmt.Sprintf("The pings give no floor: an acquire took %s (p50), which is less time than a ping to %s, %s (%s). "+
			"So an acquire adds nothing measurable to the round trip.",
			units.Latency(acquired), floorServer(r, voters), last.Node, units.Latency(last.Usual.P50))
	}
	f, aside := r.Floor, ""
	if slices.ContainsFunc(r.Servers(), func(n result.Node) bool { return n.Node == f.Node && n.Ping.P50 > 1.1*f.P50 }) {
		aside = ", stalls aside"
	}
	meaning := "No quorum can answer sooner."
	if slices.ContainsFunc(r.Nodes, func(n result.Node) bool { return len(n.Primaries) > 1 }) {
		meaning = "In a Cluster, the floor of each key depends on its primary."
	}
	sentence := fmt.Sprintf("The floor is %s: the p50 of pings to %s, %s%s. %s An acquire took %s (p50), %.2f times the floor.",
		units.Latency(f.P50), floorServer(r, voters), f.Node, aside, meaning, units.Latency(acquired), f.Ratio)
	if r.Inputs.Loop == result.OpenLoop {
		sentence += " That counts from the schedule, with the time before a late start."
	}
	return sentence
}

// floorServer describes the server whose round trip is the floor.
func floorServer(r *result.Result, voters []result.Node) string {
	switch {
	case len(r.Nodes) == 1 && len(r.Nodes[0].Primaries) > 1:
		return "the primary of the median lock"
	case len(r.Nodes) == 1:
		return "the only node"
	case len(voters) < r.Answering():
		return "the " + units.Ordinal(r.Quorum) + " fastest node that votes"
	}
	return "the " + units.Ordinal(r.Quorum) + " fastest node"
}
