package show

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

const (
	// A longer stall is an outage. A node timeout that outlasts it would need a TTL of minutes.
	longestToOutlast = 10 * time.Second

	// On a busy machine, a wait is blamed on a node only if it is this many times as long as the tool's own longest stall.
	ownStalls = 4
)

// stall is a time for which an answer was held up. The zero value stands for none.
type stall struct {
	where  string // a node, or aCall
	length time.Duration
}

const aCall = "a call"

func (s stall) isOutage() bool     { return s.length > longestToOutlast }
func (s stall) lengthText() string { return units.Latency(float64(s.length) / 1e3) }

// withoutFaults leaves out the nodes of -fault, whose pings measure the fault.
func withoutFaults(r *result.Result) []result.Node {
	return slices.DeleteFunc(slices.Clone(r.Nodes), func(n result.Node) bool {
		return slices.ContainsFunc(r.Faults, func(f result.FaultSpan) bool { return f.Node == n.Node })
	})
}

// stallsOf returns the longest stall of each node that has had one, however short.
func stallsOf(r *result.Result) (stalls []stall) {
	var least, longestPing time.Duration
	if r.IsBusy() {
		least = ownStalls * asDuration(r.Machine.StallMs*1e3)
	}
	for _, n := range withoutFaults(r) {
		longest := asDuration(n.LongestUs)
		longestPing = max(longestPing, longest)
		if longest > max(least, 2*asDuration(n.Usual.P50)) {
			stalls = append(stalls, stall{n.Node, longest})
		}
	}
	// A node may answer pings while it holds up writes. Shorter calls may just have queued in this process.
	call := asDuration(r.LongestCallUs)
	if call > max(least, libraryNodeTimeout, 2*longestPing) && len(r.Faults) == 0 {
		stalls = append(stalls, stall{aCall, call})
	}
	return stalls
}

func longestStall(r *result.Result) (longest stall) {
	for _, s := range stallsOf(r) {
		if s.length > longest.length {
			longest = s
		}
	}
	return longest
}

// adviseStalls names the nodes that have stalled for long enough to matter.
func adviseStalls(r *result.Result) []advice {
	longest := longestStall(r)
	if longest.length < result.LeastStall {
		return nil
	}
	if longest.where == aCall {
		return []advice{{Subject: "stalls", Text: "a call took " + longest.lengthText() + ", far longer than any ping"}}
	}
	var names []string
	for _, s := range stallsOf(r) {
		if s.length >= result.LeastStall {
			names = append(names, s.where)
		}
	}
	text := fmt.Sprintf("%s gave no answer for up to %s", strings.Join(names, ", "), longest.lengthText())
	if longest.isOutage() {
		text += ". That is an outage, which no node timeout should outlast"
	}
	return []advice{{Subject: "stalls", Text: text, Warning: longest.isOutage()}}
}

// sweepStalls tells of the stalls in a sweep, or returns "".
func sweepStalls(s result.Sweep) string {
	var longest stall
	var at result.Step
	runs := 0
	for _, r := range s.Runs {
		found := longestStall(r)
		if found.length < result.LeastStall {
			continue
		}
		runs++
		if found.length > longest.length {
			longest, at = found, s.StepOf(r)
		}
	}
	if runs == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %s met a stall, which medians and percentiles hide. The longest was %s (%s, with %s).",
		runs, units.Counted(len(s.Runs), "run"), longest.lengthText(), longest.where, stepText(at))
}
