package show

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// difference is one input or circumstance with two values.
type difference struct{ Name, Before, After string }

func (d difference) String() string { return fmt.Sprintf("%s: %s → %s", d.Name, d.Before, d.After) }

// differing returns the facts whose values differ. Both lists have the same names.
func differing(before, after []fact) []difference {
	var found []difference
	for i, was := range before {
		if is := after[i]; was.Value != is.Value {
			found = append(found, difference{was.Name, was.Value, is.Value})
		}
	}
	return found
}

// differences finds other causes for different figures than the code.
func differences(before, after *result.Result) []difference {
	found := append(setUpDifferences(before, after), outcomeDifferences(before, after)...)
	if gateChoice(before) == randomGate && gateChoice(after) == randomGate {
		found = append(found, difference{"gate", randomGate, "another random node"})
	}
	return found
}

// refuseMixture returns an error if the runs of a side are not all of one set-up, or if one of several is broken.
func refuseMixture(side Side) error {
	for i, r := range side.Runs {
		if r.Partial && len(side.Runs) > 1 {
			return fmt.Errorf("%s: run %d was interrupted; remove it, or measure again into new files", side.Name, i+1)
		}
		if r.Answering() == 0 && len(side.Runs) > 1 {
			return fmt.Errorf("%s: run %d reached no node; remove it, or measure again into new files", side.Name, i+1)
		}
		if found := setUpDifferences(side.Runs[0], r); len(found) > 0 {
			return fmt.Errorf("%s: run %d has another set-up than run 1 (%s); give each set-up a new file", side.Name, i+1, found[0])
		}
	}
	return nil
}

// changesWithin finds what went otherwise in later runs of a side than in its first.
func changesWithin(side Side) []difference {
	var found []difference
	for i, r := range side.Runs {
		for _, d := range outcomeDifferences(side.Runs[0], r) {
			d.Name = fmt.Sprintf("run %d of %s, %s", i+1, side.Name, d.Name)
			found = append(found, d)
		}
	}
	return found
}

// setUpDifferences compares what stays the same if a command is repeated. It leaves out what one of the results has not recorded.
func setUpDifferences(before, after *result.Result) []difference {
	setUp := func(r *result.Result) []fact {
		all := slices.Concat(facts(r.Inputs), facts(r.Environment), []fact{
			{"number of nodes", units.Count(int64(len(r.Nodes)))},
			{"quorum", units.Count(int64(r.Quorum))},
			{"round trips of -rtt", roundTrips(r)},
			{"faults", faultTexts(r.Faults)},
			{"format", units.Count(int64(r.Format))},
		})
		if before.Inputs.Nodes == "given" && after.Inputs.Nodes == "given" { // others have new ports each time
			all = append(all, fact{"addresses", addresses(r)})
		}
		if before.Config != nil && after.Config != nil {
			all = append(all, configFacts(r)...)
		}
		if knowsMarks(before) && knowsMarks(after) {
			all = append(all, fact{marksName, marks(r)})
		}
		if gateChoice(before) != "" && gateChoice(after) != "" {
			all = append(all, fact{"gate", gateChoice(r)})
		}
		if knowsVersions(before) && knowsVersions(after) {
			all = append(all, fact{"servers", versions(r)})
		}
		return all
	}
	return differing(setUp(before), setUp(after))
}

// outcomeDifferences compares what can go otherwise if a command is repeated.
func outcomeDifferences(before, after *result.Result) []difference {
	outcome := func(r *result.Result) []fact {
		undone := slices.DeleteFunc(slices.Clone(r.Faults), func(f result.FaultSpan) bool { return f.Error == "" })
		all := []fact{
			{"nodes that answered", units.Count(int64(r.Answering()))},
			{"faults that could not be done", faultTexts(undone)},
			{"interrupted", partialText(r)},
		}
		if before.Config != nil && after.Config != nil {
			all = append(all, voteFacts(r)...)
		}
		if !knowsVersions(before) || !knowsVersions(after) {
			all = append(all, fact{"servers", versions(r)})
		}
		return all
	}
	return differing(outcome(before), outcome(after))
}

const randomGate = "a random node"

// gateChoice says how the gate of contending callers was chosen, or returns "" if there was no choice.
func gateChoice(r *result.Result) string {
	switch {
	case r.Contention == nil || len(r.Nodes) == 1:
		return ""
	case r.Contention.Gate == "":
		return randomGate
	}
	return "the slowest unmarked node"
}

// configFacts are the inputs that only results with a Config have.
func configFacts(r *result.Result) []fact {
	var secure, proxied int64
	for _, n := range r.Nodes {
		if n.TLS {
			secure++
		}
		if n.Proxied {
			proxied++
		}
	}
	return append(facts(*r.Config),
		fact{"nodes with TLS", units.Count(secure)},
		fact{"nodes behind a proxy", units.Count(proxied)},
		fact{"Sentinel sets", units.Count(int64(countKind(r, result.SentinelSet)))},
		fact{"Clusters", units.Count(int64(countKind(r, result.Cluster)))})
}

// voteFacts are the outcomes that only results with a Config have.
func voteFacts(r *result.Result) []fact {
	var loaded []string
	for _, n := range r.Servers() {
		if n.Keys > 0 {
			loaded = append(loaded, n.Node)
		}
	}
	slices.Sort(loaded)
	return []fact{
		{"servers without a vote", units.Count(withoutVote(r))},
		{"primaries with keys", cmp.Or(strings.Join(loaded, ", "), "none")},
	}
}

// uncompared says which inputs an older result leaves open, or returns "".
func uncompared(before, after *result.Result) string {
	var names []string
	if before.Config == nil || after.Config == nil {
		empty := &result.Result{Config: new(result.Config)}
		for _, f := range append(configFacts(empty), voteFacts(empty)...) {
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

// knowsMarks reports whether a result tells which nodes were marked. An older version marked none that it started.
func knowsMarks(r *result.Result) bool {
	return r.Inputs.Nodes != "given" || slices.ContainsFunc(r.Nodes, func(n result.Node) bool { return n.LastGate != nil })
}

// marks names started nodes by their position, because they have new ports each time.
func marks(r *result.Result) string {
	var marked []string
	for i, n := range r.Nodes {
		switch {
		case n.IsMarked() && r.Inputs.Nodes == "given":
			marked = append(marked, n.Node)
		case n.IsMarked():
			marked = append(marked, "node "+strconv.Itoa(i))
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

func knowsVersions(r *result.Result) bool {
	return !slices.ContainsFunc(r.Servers(), func(n result.Node) bool { return n.Version == "unknown" })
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
func faultTexts(faults []result.FaultSpan) string {
	var all []string
	for _, f := range faults {
		all = append(all, f.Fault)
	}
	slices.Sort(all) // faults that are planned for one instant begin in any order
	return cmp.Or(strings.Join(all, ", "), "none")
}

func partialText(r *result.Result) string {
	if r.Partial {
		return "yes, after " + units.Time(r.MeasuredMs)
	}
	return "no"
}
