package show

import (
	"fmt"
	"math"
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
	ownStalls = 2
)

// stall is a time for which an answer was held up. The zero value stands for none.
type stall struct {
	where  string // a server, or aCall
	length time.Duration
	isOpen bool // the run has ended in it

	// The server has restarted or failed over. No node timeout bridges that, and the longer TTL that goes with one would
	// prolong the time without a vote.
	lostVote bool
}

const aCall = "a call"

// isOutage reports whether a stall cannot be outlasted, or may be too long for that.
func (s stall) isOutage() bool { return s.length > longestToOutlast || s.isOpen || s.lostVote }

func (s stall) lengthText() string { return units.Latency(float64(s.length) / 1e3) }

// withoutFaults returns the servers without those of -fault, whose pings measure the fault.
func withoutFaults(r *result.Result) []result.Node {
	return slices.DeleteFunc(r.Servers(), func(n result.Node) bool {
		return slices.ContainsFunc(r.Faults, func(f result.FaultSpan) bool { return f.Node == n.Node })
	})
}

// stallsOf returns the longest stall of each server, however short, and the longer ones in which the run has ended.
func stallsOf(r *result.Result) (stalls []stall) {
	var least, longestPing time.Duration
	if r.IsBusy() {
		least = ownStalls * asDuration(r.Machine.StallMs*1e3)
	}
	for _, n := range withoutFaults(r) {
		longest, silent, usual := asDuration(n.LongestUs), asDuration(n.SilentUs), asDuration(n.Usual.P50)
		longestPing = max(longestPing, longest, silent)
		if longest > max(least, 2*usual) {
			lostVote := n.Withheld != nil && longest >= result.LeastStall
			stalls = append(stalls, stall{where: n.Node, length: longest, lostVote: lostVote})
		}
		if n.Usual.Count > 0 && silent > max(least, 2*usual, result.LeastStall, time.Duration(stallsToWait*float64(longest))) {
			stalls = append(stalls, stall{where: n.Node, length: silent, isOpen: true})
		}
	}
	// A node may answer pings while it holds up writes. Shorter calls may just have queued in this process.
	call := asDuration(r.LongestCallUs)
	if call > max(least, libraryNodeTimeout, 2*longestPing) && callsShowStalls(r) {
		stalls = append(stalls, stall{where: aCall, length: call})
	}
	return stalls
}

// callsShowStalls reports whether the longest call tells how long a stall was. It does not if calls have waited for a server
// to come back or to vote again, nor if some gave up for lack of a quorum, because the others then saw only the end of the trouble.
func callsShowStalls(r *result.Result) bool {
	wasDown := slices.ContainsFunc(r.Servers(), func(n result.Node) bool { return n.Failures > 0 && n.Ping.Count > 0 })
	return len(r.Faults) == 0 && !wasDown && !votesWithheld(r) && !r.LackedQuorum()
}

// votesWithheld reports whether the restart guard has withheld a vote during the run.
func votesWithheld(r *result.Result) bool {
	return slices.ContainsFunc(r.Servers(), func(n result.Node) bool { return n.Withheld != nil })
}

func longestOf(stalls []stall) (longest stall) {
	for _, s := range stalls {
		if s.length > longest.length {
			longest = s
		}
	}
	return longest
}

// toOutlast returns the longest stall that a node timeout should outlast. That is none beyond the quorum's, or a node
// would get a worse verdict if its stall were a little shorter.
func toOutlast(r *result.Result) stall {
	return longestOf(slices.DeleteFunc(stallsOf(r), func(s stall) bool { return s.isOutage() || s.length > quorumWait(r) }))
}

// sparesQuorum reports whether a quorum of the nodes has never stalled for nearly as long.
func (s stall) sparesQuorum(r *result.Result) bool { return s.length/2 > quorumWait(r) }

// quorumWait returns the longest time for which stalls or distance can have kept a call from a quorum. It is
// math.MaxInt64 if a quorum needs a node that was out of service.
func quorumWait(r *result.Result) time.Duration {
	stalls := stallsOf(r)
	var waits []time.Duration
	for _, n := range r.Nodes {
		var wait time.Duration
		for _, server := range n.Servers() {
			wait = max(wait, waitFor(server, stalls))
		}
		waits = append(waits, wait)
	}
	slices.Sort(waits)
	return waits[r.Quorum-1]
}

// waitFor is quorumWait for the vote of one server.
func waitFor(n result.Node, stalls []stall) time.Duration {
	own := longestOf(slices.DeleteFunc(slices.Clone(stalls), func(s stall) bool { return s.where != n.Node && s.where != aCall }))
	if own.isOutage() || n.Usual.Count == 0 || !hasVote(n) || n.Failures > 0 && own.length == 0 {
		return math.MaxInt64
	}
	return max(own.length, asDuration(n.Usual.P50))
}

// adviseStalls names the stalls that are long enough to matter.
func adviseStalls(r *result.Result) []advice {
	a := advice{Subject: "stalls"}
	var parts []string
	for _, s := range stallsOf(r) {
		switch {
		case s.length < result.LeastStall:
		case s.where == aCall:
			parts = append(parts, "a call took "+s.lengthText()+", far longer than any ping")
		case s.isOpen:
			parts = append(parts, s.where+" gave no answer for the last "+s.lengthText()+" of the run")
		case s.lostVote:
			parts = append(parts, s.where+" gave no answer for up to "+s.lengthText()+", perhaps while it restarted or failed over")
		case s.isOutage():
			parts = append(parts, s.where+" gave no answer for "+s.lengthText()+", which no node timeout should outlast")
		case s.sparesQuorum(r):
			parts = append(parts, s.where+" gave no answer for up to "+s.lengthText()+", which matters only while another node is down")
		default:
			parts = append(parts, s.where+" gave no answer for up to "+s.lengthText())
		}
		a.Warning = a.Warning || s.isOutage()
	}
	if parts == nil {
		return nil
	}
	a.Text = strings.Join(parts, "; ")
	return []advice{a}
}

// sweepStalls tells of the stalls in a sweep, or returns "".
func sweepStalls(s result.Sweep) string {
	var longest stall
	var at result.Step
	runs := 0
	for _, r := range s.Runs {
		found := longestOf(stallsOf(r))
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
