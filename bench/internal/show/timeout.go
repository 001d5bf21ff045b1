package show

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
	"github.com/redlock-go/redlock/internal/transport/address"
)

const (
	libraryNodeTimeout = address.DefaultNodeTimeout
	leastNodeTimeout   = 10 * time.Millisecond // shorter ones are over when a process is not scheduled for a moment
	roundTripsToWait   = 10                    // node timeout / p50 of the slowest node
	stallsToWait       = 1.5                   // node timeout / the longest stall
)

// adviseNodeTimeout also returns the timeout, as a base for the other advice. The timeout allows for the usual round
// trips and for the longest stall that can have held up a quorum.
func adviseNodeTimeout(r *result.Result) (time.Duration, advice) {
	timeout, a := timeoutForRoundTrips(r)
	s := toOutlast(r)
	if outlasting := niceAbove(time.Duration(stallsToWait * float64(s.length))); outlasting > timeout {
		timeout = outlasting
		a = atLeast(timeout, fmt.Sprintf(", %g times a quorum's longest stall (%s, %s)", stallsToWait, s.where, s.lengthText()))
	}
	if timeout > libraryNodeTimeout && timeout >= asDuration(r.Inputs.TTLMs*1e3) {
		a.Text += ", and raise the ttl with it, or every acquire is refused"
	}
	own := nodeTimeout(r)
	if own != libraryNodeTimeout {
		a.Warning = own < timeout
	}
	if r.TimedOutCalls() > 0 {
		a = weighTimeouts(r, timeout, a)
	}
	if own != libraryNodeTimeout {
		a.Text += ". This run's is " + millisText(own)
	}
	a.Subject = "node timeout"
	return timeout, a
}

// weighTimeouts says what the advised timeout would have done for the calls that timed out. If the pings do not explain
// these calls, it withdraws the advice.
func weighTimeouts(r *result.Result, timeout time.Duration, a advice) advice {
	timedOut := units.Counted(int(r.TimedOutCalls()), "call")
	ttl := asDuration(r.Inputs.TTLMs * 1e3)
	allowed := min(nodeTimeout(r), ttl/4) // as the library limits it
	wait := quorumWait(r)
	_, _, unusable := sortNodes(r)
	switch {
	case wait >= allowed*3/4 && timeout > wait: // a ping may begin later than the call
		subject, bound := "That", ""
		if timeout > ttl/4 {
			subject = "With the ttl below, that"
		}
		if len(unusable)+len(r.Faults) > 0 || slices.ContainsFunc(stallsOf(r), stall.isOutage) {
			bound = "up to "
		}
		a.Text += fmt.Sprintf(". %s would have avoided %s%s of %s", subject, bound, units.Count(r.TimedOutCalls()),
			units.Counted(int(r.FailedCalls()), "failure"))
	case len(r.Faults) > 0:
		a.Text += ". That leaves out the faults, with which " + timedOut + " timed out"
		return a
	case votesWithheld(r):
		a.Text = "unknown: " + timedOut + " timed out in a run with a restart or a failover. Measure again without one"
	case wait == math.MaxInt64:
		a.Text = "unknown: " + timedOut + " timed out, and too many nodes were out of service, or were silent at the end " +
			"of the run. Measure again"
	case r.IsBusy():
		a.Text = "this machine was too busy to tell why " + timedOut + " timed out. Measure on a quiet one"
	default:
		longer := max(2*time.Second, 2*nodeTimeout(r))
		a.Text = fmt.Sprintf("unknown: %s timed out although a quorum answered pings in time, as when nodes hold up only "+
			"writes. To see for how long, measure again with -node-timeout %s -ttl %s",
			timedOut, units.Short(longer), units.Short(max(ttl, 5*longer)))
	}
	a.Warning = true
	return a
}

// timeoutForRoundTrips advises a timeout for the times between stalls. Like redlock check, it goes by the median, because
// a few late answers matter only if they hold up a quorum, and those are stalls.
func timeoutForRoundTrips(r *result.Result) (time.Duration, advice) {
	var farthest result.Node
	for _, n := range withoutFaults(r) {
		if n.Usual.Count > 0 && n.Usual.P50 >= farthest.Usual.P50 {
			farthest = n
		}
	}
	usual := farthest.Usual
	asked := roundTripsToWait * asDuration(usual.P50)
	timeout := niceAbove(max(asked, leastNodeTimeout))
	switch {
	case usual.Count == 0:
		return libraryNodeTimeout, advice{Text: "unknown: no node without a fault answered a ping"}
	case asDuration(usual.P50) >= libraryNodeTimeout: // even a busy machine does not explain that
		return timeout, advice{Warning: true,
			Text: fmt.Sprintf("%s answers in %s, so the default, %s, is too short: set WithNodeTimeout to %s",
				farthest.Node, units.Latency(usual.P50), millisText(libraryNodeTimeout), millisText(timeout))}
	case r.IsBusy():
		return libraryNodeTimeout, advice{Text: "this machine was too busy to tell. Measure on a quiet one"}
	case usual.Count < enoughPings && timeout <= libraryNodeTimeout:
		return timeout, advice{Text: "the default, " + millisText(libraryNodeTimeout) + ", was enough for " +
			units.Counted(int(usual.Count), "ping") + ". Measure for longer (-d) for a figure of your own"}
	case asked < leastNodeTimeout:
		return timeout, atLeast(timeout, ": a process can be paused for as long")
	}
	return timeout, atLeast(timeout, fmt.Sprintf(", %d times the highest p50 of the pings (%s, %s)",
		roundTripsToWait, farthest.Node, units.Latency(usual.P50)))
}

// atLeast advises a timeout for a reason, and compares it with the default.
func atLeast(timeout time.Duration, reason string) advice {
	text := "at least " + millisText(timeout) + reason + ". The default, " + millisText(libraryNodeTimeout) + ", is "
	if timeout > libraryNodeTimeout {
		return advice{Warning: true, Text: text + "too short: set WithNodeTimeout to " + millisText(timeout)}
	}
	return advice{Text: text + "enough"}
}
