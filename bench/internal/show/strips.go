package show

import (
	"cmp"
	"slices"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// mostStrips keeps the chart on a few screens. Of more nodes, those with failed or slow pings are shown.
const mostStrips = 9

// stripsOf are the nodes with a time line, in their order.
func stripsOf(r *result.Result) []result.Node {
	nodes := slices.DeleteFunc(r.Servers(), func(n result.Node) bool { return len(n.Timeline) == 0 })
	if len(nodes) <= mostStrips {
		return nodes
	}
	slowest := slices.Clone(nodes)
	slices.SortStableFunc(slowest, func(a, b result.Node) int {
		return cmp.Or(cmp.Compare(b.Failures, a.Failures), cmp.Compare(pingsOf(b).Max, pingsOf(a).Max))
	})
	slowest = slowest[:mostStrips]
	return slices.DeleteFunc(nodes, func(n result.Node) bool {
		return !slices.ContainsFunc(slowest, func(s result.Node) bool { return s.Node == n.Node })
	})
}

// strips shows the slowest ping of each moment, on one scale for all nodes, and where a node did not
// answer.
func (c *chart) strips(s size, over axis, nodes []result.Node, top float64) {
	if len(nodes) == 0 {
		return
	}
	low, high := 0.0, 0.0
	for _, n := range nodes {
		for _, p := range n.Timeline {
			if p.Answered > 0 && (low == 0 || p.Max < low) {
				low = p.Max
			}
		}
		high = max(high, pingsOf(n).Max)
	}
	c.text("axis", "start", 8, top-8, "slowest ping to each node; no answer is red")
	scale := latencyAxis(low, high, stripHeight, 0, 1)
	for i, n := range nodes {
		y := top + stripStep*float64(i) + 16
		longest := "longest " + units.Latency(pingsOf(n).Max)
		if n.Ping.Count == 0 {
			longest = "no answer"
		}
		room := (s.width - 36 - letter*float64(len([]rune(longest)))) / boldLetter
		c.text("row", "start", 8, y-3, shortened(n.Node, max(int(room), 8)))
		c.text("figures", "end", s.width-12, y-3, longest)
		c.line("grid", timelineLeft, y+stripHeight, over.until, y+stripHeight)
		bar := func(fromMs, toMs, micros float64) {
			c.path("strip", block(over, fromMs, toMs, y+stripHeight, y+min(scale.at(micros), stripHeight-2)))
		}
		// The run ended while a ping was still within its time limit, so no piece counts it as answered or failed.
		if end := n.Timeline[len(n.Timeline)-1].ToMs; asDuration(n.SilentUs) >= result.LeastStall {
			bar(end-n.SilentUs/1e3, end, n.SilentUs)
		}
		for _, p := range pingsFor(n.Timeline, s.moments()) {
			switch {
			case p.Failed > 0:
				c.path("failed", block(over, p.FromMs, p.ToMs, y+stripHeight, y))
			case p.Answered > 0:
				bar(p.FromMs, p.ToMs, p.Max)
			}
		}
	}
}

// pingsFor joins neighbours until there are few enough, and keeps the worst of them.
func pingsFor(line []result.Pinged, most int) []result.Pinged {
	each := (len(line) + most - 1) / most
	var joined []result.Pinged
	for part := range slices.Chunk(line, max(each, 1)) {
		p := result.Pinged{FromMs: part[0].FromMs, ToMs: part[len(part)-1].ToMs}
		for _, one := range part {
			p.Answered, p.Failed, p.Max = p.Answered+one.Answered, p.Failed+one.Failed, max(p.Max, one.Max)
		}
		joined = append(joined, p)
	}
	return joined
}
