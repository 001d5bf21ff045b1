package show

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// A node is slow if the p50 of its pings exceeds that of the next faster node by both of these. A ratio alone
// would report the noise between nodes on one machine.
const slowRatio, slowMicros = 2, 2000

// sortNodes splits the nodes that serve locks with splitAtGap. A Cluster has the figures of its typical primary, and is
// unusable only if all its primaries are, or if it refuses locks as a whole.
func sortNodes(r *result.Result) (fast, slow, unusable []result.Node) {
	var usable []result.Node
	for _, n := range r.Nodes {
		server, ok := n.Typical(func(s result.Node) bool { return isUsable(s, nodeTimeout(r)) })
		server.Node, server.LastGate = n.Name(), n.LastGate
		if ok {
			usable = append(usable, server)
		} else {
			unusable = append(unusable, server)
		}
	}
	fast, slow = splitAtGap(usable)
	return fast, slow, unusable
}

// splitAtGap sorts servers, fastest first, and splits them at the last wide gap between their pings.
func splitAtGap(servers []result.Node) (fast, slow []result.Node) {
	slices.SortStableFunc(servers, result.ByRoundTrip)
	for i := len(servers) - 1; i > 0; i-- {
		next := servers[i-1].Usual.P50
		if servers[i].Usual.P50 >= max(slowRatio*next, next+slowMicros) {
			return servers[:i], servers[i:]
		}
	}
	return servers, nil
}

// isUsable reports whether the server, or a replica in its place, could vote within the timeout at the end of the run.
func isUsable(n result.Node, timeout time.Duration) bool {
	down := n.Ping.Count == 0
	for _, p := range n.Timeline {
		if p.Answered+p.Failed > 0 {
			down = p.Answered == 0
		}
	}
	return (!down || n.ShardAnswers) && hasVote(n) && asDuration(n.Usual.P50) < timeout
}

// pingsOf returns the round trips as all tables and charts show them. Their maximum includes the time of pings that timed
// out, or that the end of the run cut short.
func pingsOf(n result.Node) result.Latencies {
	pings := n.Ping
	pings.Max = max(pings.Max, n.LongestUs, n.SilentUs)
	return pings
}

// nodeTimeout is that of the run's lockers.
func nodeTimeout(r *result.Result) time.Duration { return asDuration(r.Inputs.NodeTimeoutMs * 1e3) }

func nodeNames(nodes []result.Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, n.Node)
	}
	return strings.Join(names, ", ")
}

// hasVote reports whether the server's grants counted at the end of the run, provided that it answered.
func hasVote(n result.Node) bool { return n.Refuses == "" && (n.Withheld == nil || !n.Withheld.AtEnd) }

// troubles lists the servers that left pings unanswered or had no vote, each with the error.
func troubles(r *result.Result) []example {
	var found []example
	for _, node := range r.Nodes {
		if node.RefusesAsAWhole(func(p result.Node) bool { return isUsable(p, nodeTimeout(r)) }) {
			found = append(found, example{node.Name() + " could not serve locks", node.Refuses})
		}
		for _, n := range node.Servers() {
			if n.Failures > 0 || n.Error != "" {
				found = append(found, example{n.Node + " left pings unanswered", n.Error})
			}
			if n.Refuses != "" {
				found = append(found, example{n.Node + " could not serve locks", n.Refuses})
			}
			voter := n.Node
			if len(node.Primaries) > 0 {
				voter = "the shard of " + voter // it may have another primary by now
			}
			if w := n.Withheld; w != nil {
				found = append(found, example{voter + " had no vote in " + units.Counted(int(w.Attempts), "attempt"), w.Reason})
			}
		}
	}
	return found
}

// slowness is advice on slow servers.
type slowness struct {
	advice
	p50 float64 // of the fastest of them
}

// slownessOf says how slow the slow servers are. noun is what one of them is called.
func slownessOf(noun string, fast, slow []result.Node) slowness {
	subject, answer := "slow "+noun, "%s answers in %s"
	if len(slow) > 1 {
		subject, answer = subject+"s", "%s answer in %s or more"
	}
	p50 := slow[0].Usual.P50
	text := fmt.Sprintf(answer+", %.0f × the next", nodeNames(slow), units.Latency(p50), p50/fast[len(fast)-1].Usual.P50)
	return slowness{advice{Subject: subject, Text: text}, p50}
}

// adviseSlow names the slow nodes and shards, if any.
func adviseSlow(r *result.Result) []advice {
	var given []advice
	for _, s := range append(slowNodes(r), slowShards(r)...) {
		given = append(given, s.advice)
	}
	return given
}

// slowNodes names the slow nodes, if any, and says when a quorum depends on them.
func slowNodes(r *result.Result) []slowness {
	fast, slow, _ := sortNodes(r)
	if len(slow) == 0 {
		return nil
	}
	s, them := slownessOf("node", fast, slow), "it"
	if len(slow) > 1 {
		them = "them"
	}
	spare := len(fast) - r.Quorum // negative if a quorum needs slow nodes
	s.Warning = spare < 0
	switch {
	case spare > 0:
		s.Text += fmt.Sprintf(": the quorum does not wait for %s unless %d faster nodes fail", them, spare+1)
	case spare == 0:
		s.Text += ": the quorum does not wait for " + them + " unless a faster node fails"
	case len(slow) == -spare:
		s.Text += ": every quorum waits for " + them
	case len(slow) > -spare:
		s.Text += fmt.Sprintf(": every quorum waits for %d of them", -spare)
	}
	if spare >= 0 && slices.ContainsFunc(slow, func(n result.Node) bool { return !n.IsMarked() }) {
		s.Text += ". But a slow node sets the pace of the keys whose waiting lists it keeps, as -contend shows. " +
			"If it is far away, add ?gate=last to its address in all clients"
	}
	return []slowness{s}
}

// nodeTiles put the nodes that need attention on the first screen.
func nodeTiles(r *result.Result) []tile {
	var tiles []tile
	_, _, unusable := sortNodes(r)
	if len(unusable) > 0 {
		tiles = append(tiles, tile{Name: "unusable nodes", Value: fmt.Sprintf("%d of %d", len(unusable), len(r.Nodes)),
			Text: unusableText(r)})
	}
	for _, a := range adviseShards(r) {
		tiles = append(tiles, tile{Name: a.Subject, Value: "no vote", Text: a.Text})
	}
	for _, s := range append(slowNodes(r), slowShards(r)...) {
		tiles = append(tiles, tile{Name: s.Subject, Value: units.Latency(s.p50), Text: s.Text})
	}
	for _, a := range adviseStalls(r) {
		tiles = append(tiles, tile{Name: "longest stall", Value: longestOf(stallsOf(r)).lengthText(), Text: a.Text})
	}
	return tiles
}

// unusableText names the unusable nodes, and says how many more may fail.
func unusableText(r *result.Result) string {
	_, _, unusable := sortNodes(r)
	text := "At the end of the run, " + nodeNames(unusable) + " could not serve locks, so "
	switch spare := len(r.Nodes) - len(unusable) - r.Quorum; {
	case spare < 0:
		return text + "no quorum is left"
	case spare == 0:
		return text + "no other node may fail"
	default:
		return text + fmt.Sprintf("only %d more may fail", spare)
	}
}
