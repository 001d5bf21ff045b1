package show

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// difference is one input or circumstance with two values.
type difference struct{ Name, Before, After string }

// differences finds other causes for different figures than the code.
func differences(before, after *result.Result) []difference {
	var found []difference
	add := func(name, a, b string) {
		if a != b {
			found = append(found, difference{name, a, b})
		}
	}
	for _, part := range [][2][]fact{
		{facts(before.Inputs), facts(after.Inputs)},
		{facts(before.Environment), facts(after.Environment)},
	} {
		for i, was := range part[0] {
			add(was.Name, was.Value, part[1][i].Value)
		}
	}
	add("number of nodes", units.Count(int64(len(before.Nodes))), units.Count(int64(len(after.Nodes))))
	add("nodes that answered", units.Count(int64(before.Answering())), units.Count(int64(after.Answering())))
	add("quorum", units.Count(int64(before.Quorum)), units.Count(int64(after.Quorum)))
	if before.Inputs.Nodes == "given" && after.Inputs.Nodes == "given" { // others have new ports each time
		add("addresses", addresses(before), addresses(after))
	}
	add("round trips of -rtt", roundTrips(before), roundTrips(after))
	if before.Config != nil && after.Config != nil {
		is := configFacts(after)
		for i, was := range configFacts(before) {
			add(was.Name, was.Value, is[i].Value)
		}
	}
	if knowsMarks(before) && knowsMarks(after) {
		add(marksName, marks(before), marks(after))
	}
	add("servers", versions(before), versions(after))
	add("faults", faultTexts(before), faultTexts(after))
	add("interrupted", partialText(before), partialText(after))
	add("format", units.Count(int64(before.Format)), units.Count(int64(after.Format)))
	return found
}

// configFacts are the inputs that only results with a Config have.
func configFacts(r *result.Result) []fact {
	var secure, proxied int64
	var loaded []string
	for _, n := range r.Nodes {
		if n.TLS {
			secure++
		}
		if n.Proxied {
			proxied++
		}
		for _, p := range n.Primaries {
			if p.Keys > 0 {
				loaded = append(loaded, p.Node)
			}
		}
	}
	slices.Sort(loaded)
	return append(facts(*r.Config),
		fact{"nodes with TLS", units.Count(secure)},
		fact{"nodes behind a proxy", units.Count(proxied)},
		fact{"Sentinel sets", units.Count(int64(countKind(r, result.SentinelSet)))},
		fact{"Clusters", units.Count(int64(countKind(r, result.Cluster)))},
		fact{"servers without a vote", units.Count(withoutVote(r))},
		fact{"primaries with keys", cmp.Or(strings.Join(loaded, ", "), "none")})
}

// uncompared says which inputs an older result leaves open, or returns "".
func uncompared(before, after *result.Result) string {
	var names []string
	if before.Config == nil || after.Config == nil {
		for _, f := range configFacts(&result.Result{Config: new(result.Config)}) {
			names = append(names, f.Name)
		}
	}
	if !knowsMarks(before) || !knowsMarks(after) {
		names = append(names, marksName)
	}
	if names == nil {
		return ""
	}
	return "not compared, because an older version did not record them: " + strings.Join(names, ", ")
}

const marksName = "nodes with gate=last"

// knowsMarks reports whether a result tells which nodes were marked. Those that bench provides never are.
func knowsMarks(r *result.Result) bool {
	return r.Inputs.Nodes != "given" || slices.ContainsFunc(r.Nodes, func(n result.Node) bool { return n.LastGate != nil })
}

func marks(r *result.Result) string {
	var marked []string
	for _, n := range r.Nodes {
		if n.IsMarked() {
			marked = append(marked, n.Node)
		}
	}
	slices.Sort(marked)
	return cmp.Or(strings.Join(marked, ", "), "none")
}

// roundTrips keeps the order of the nodes, because faults name them by their position.
func roundTrips(r *result.Result) string {
	if !slices.ContainsFunc(r.Nodes, func(n result.Node) bool { return n.RTTMs > 0 }) {
		return "none"
	}
	var all []string
	for _, n := range r.Nodes {
		all = append(all, units.Short(time.Duration(math.Round(n.RTTMs*1e6))))
	}
	return strings.Join(all, ",")
}

// withoutVote counts the servers that answered pings, but had no vote at the end of the run.
func withoutVote(r *result.Result) (count int64) {
	for _, n := range r.Servers() {
		if !hasVote(n) {
			count++
		}
	}
	return count
}

func addresses(r *result.Result) string {
	var all []string
	for _, n := range r.Nodes {
		all = append(all, n.Node)
	}
	slices.Sort(all) // the order of the nodes has no part in a quorum
	return strings.Join(all, ", ")
}

func versions(r *result.Result) string {
	var all []string
	for _, n := range r.Servers() {
		all = append(all, n.Version)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

// faultTexts leaves the nodes' addresses out: those of spawned nodes are new each time.
func faultTexts(r *result.Result) string {
	var all []string
	for _, f := range r.Faults {
		text := f.Fault
		if f.Error != "" {
			text += " (could not be done)"
		}
		all = append(all, text)
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}

func partialText(r *result.Result) string {
	if r.Partial {
		return "yes, after " + units.Time(r.MeasuredMs)
	}
	return "no"
}
