package show

import (
	"cmp"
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

// sortNodes splits the nodes that serve locks at the last wide gap between their pings, each part fastest first.
func sortNodes(r *result.Result) (fast, slow, unusable []result.Node) {
	for _, n := range r.Nodes {
		if isUsable(n, nodeTimeout(r)) {
			fast = append(fast, n)
		} else {
			unusable = append(unusable, n)
		}
	}
	slices.SortStableFunc(fast, func(a, b result.Node) int { return cmp.Compare(a.Usual.P50, b.Usual.P50) })
	for i := len(fast) - 1; i > 0; i-- {
		next := fast[i-1].Usual.P50
		if fast[i].Usual.P50 >= max(slowRatio*next, next+slowMicros) {
			return fast[:i], fast[i:], unusable
		}
	}
	return fast, nil, unusable
}

// isUsable reports whether the node could vote within the timeout at the end of the run.
func isUsable(n result.Node, timeout time.Duration) bool {
	down := n.Ping.Count == 0
	for _, p := range n.Timeline {
		if p.Answered+p.Failed > 0 {
			down = p.Answered == 0
		}
	}
	return !down && n.Refuses == "" && asDuration(n.Usual.P50) < timeout
}

// longestPing is in microseconds. It includes the time of pings that timed out, or that the end of the run cut short.
func longestPing(n result.Node) float64 { return max(n.Ping.Max, n.LongestUs, n.SilentUs) }

// nodeTimeout is that of the run's lockers.
func nodeTimeout(r *result.Result) time.Duration { return asDuration(r.Inputs.NodeTimeoutMs * 1e3) }

func nodeNames(nodes []result.Node) string {
	var names []string
	for _, n := range nodes {
		names = append(names, n.Node)
	}
	return strings.Join(names, ", ")
}

// adviseSlow names the slow nodes, if any, and says when a quorum depends on them.
func adviseSlow(r *result.Result) []advice {
	fast, slow, _ := sortNodes(r)
	if len(slow) == 0 {
		return nil
	}
	subject, answer, them := "slow node", "%s answers in %s", "it"
	if len(slow) > 1 {
		subject, answer, them = "slow nodes", "%s answer in %s or more", "them"
	}
	p50 := slow[0].Usual.P50
	spare := len(fast) - r.Quorum // negative if a quorum needs slow nodes
	text := fmt.Sprintf(answer+", %.0f × the next", nodeNames(slow), units.Latency(p50), p50/fast[len(fast)-1].Usual.P50)
	switch {
	case spare > 0:
		text += fmt.Sprintf(": the quorum does not wait for %s unless %d faster nodes fail", them, spare+1)
	case spare == 0:
		text += ": the quorum does not wait for " + them + " unless a faster node fails"
	case len(slow) == -spare:
		text += ": every quorum waits for " + them
	case len(slow) > -spare:
		text += fmt.Sprintf(": every quorum waits for %d of them", -spare)
	}
	return []advice{{Subject: subject, Text: text, Warning: spare < 0}}
}

// nodeTiles put the nodes that need attention on the first screen.
func nodeTiles(r *result.Result) []tile {
	var tiles []tile
	_, slow, unusable := sortNodes(r)
	if len(unusable) > 0 {
		tiles = append(tiles, tile{Name: "unusable nodes", Value: fmt.Sprintf("%d of %d", len(unusable), len(r.Nodes)),
			Text: unusableText(r)})
	}
	for _, a := range adviseSlow(r) {
		tiles = append(tiles, tile{Name: a.Subject, Value: units.Latency(slow[0].Usual.P50), Text: a.Text})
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
