package show

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

// loadText names what sets the load. In an open loop that is the rate, because callers only stand by for it.
func loadText(in result.Inputs) string {
	if in.Loop == result.OpenLoop {
		return "a schedule of " + units.Counted(in.Rate, "start") + " a second"
	}
	return units.Counted(in.Callers, "caller")
}

// loopText names the loop: figures of different loops cannot be compared.
func loopText(in result.Inputs) string {
	if in.Loop == result.OpenLoop {
		return "at most " + units.Counted(in.Callers, "cycle") + " at once (-c)"
	}
	if in.Contend {
		return "callers of " + units.Counted(in.Lockers, "locker") + " wait for each other"
	}
	return "each caller starts again when it is done"
}

// lockText names the unusual settings of the locks.
func lockText(in result.Inputs) string {
	text := ""
	if in.HoldMs > 0 {
		text += ", held for " + units.Time(in.HoldMs)
	}
	if in.Fencing {
		text += ", with fences"
	}
	return text
}

// scheduleText tells whether the schedule was kept.
func scheduleText(s result.Starts) string {
	of := units.Counted(int(s.Scheduled), "start")
	if s.Late == 0 && s.NotStarted == 0 {
		return fmt.Sprintf("schedule kept: none of %s late by more than %s", of,
			units.Time(units.Millis(result.LateAfter)))
	}
	return fmt.Sprintf("schedule NOT kept: of %s %s late by more than %s, %s never started",
		of, units.Count(s.Late), units.Time(units.Millis(result.LateAfter)), units.Count(s.NotStarted))
}

// moreCallersText advises more callers if their number has held up most of the late starts. They would only add to the
// load of a busy machine, or to a queue, such as that for a shared key.
func moreCallersText(r *result.Result) string {
	s := r.Schedule
	switch {
	case 2*s.AllBusy <= s.Late+s.NotStarted:
		return ""
	case r.IsBusy(), cyclesQueue(r), r.Inputs.Keys < r.Inputs.Callers:
		return ". All callers were busy"
	}
	return ". All callers were busy, so more of them (-c) help, unless this machine or the nodes are at their limit"
}

// cyclesQueue reports whether a cycle takes twice as long as its hold and its three round trips explain. A release stands
// for each call, because it counts from its own start.
func cyclesQueue(r *result.Result) bool {
	hold := 1e3 * r.Inputs.HoldMs
	return r.Floor != nil && hold+3*r.Results[result.Release].P50 > 2*(hold+3*r.Floor.P50)
}

func writeSchedule(b *strings.Builder, r *result.Result) {
	if r.Schedule != nil {
		b.WriteString("\n" + wrapped(scheduleText(*r.Schedule)+moreCallersText(r), ""))
	}
}

func writeFaults(b *strings.Builder, r *result.Result) {
	if len(r.Faults) > 0 {
		b.WriteString("\nfaults\n")
	}
	for _, f := range shadedFaults(r, r.MeasuredMs) {
		b.WriteString(wrapped(f.Text, "  "))
	}
}

// faultText says what happened to the node, and to the callers meanwhile.
func faultText(r *result.Result, f result.FaultSpan) string {
	if f.Error != "" {
		return fmt.Sprintf("%s on %s could not be done: %s", f.Fault, f.Node, f.Error)
	}
	verb, _, _ := strings.Cut(f.Fault, ":")
	long := " for " + units.Time(math.Round(f.ToMs-f.FromMs))
	what := map[string]string{
		"stop": "was stopped" + long, "kill": "was down" + long, "hang": "was unreachable" + long,
		"delay": "was slowed" + long, "restart": "was restarted", "cut": "lost its connections",
	}[verb]
	name := f.Fault
	if slices.ContainsFunc(r.Faults, func(other result.FaultSpan) bool {
		return other.Node != f.Node && other.Error == "" && other.FromMs < f.ToMs && f.FromMs < other.ToMs
	}) {
		name += ", overlapping another fault"
	}
	text := fmt.Sprintf("%s %s (%s): ", f.Node, what, name)
	m := during(r, f)
	slowest := ""
	if m.Max > 0 {
		slowest = "; the slowest grant took " + units.Latency(m.Max)
	}
	if m.Acquired+m.Failed == 0 {
		return text + "no acquire began meanwhile" + slowest
	}
	failed := "none"
	if m.Failed > 0 {
		failed = units.Count(m.Failed)
	}
	return text + fmt.Sprintf("of %s begun from %.1f s to %.1f s, %s failed%s",
		units.Counted(int(m.Acquired+m.Failed), "acquire"), m.FromMs/1e3, m.ToMs/1e3, failed, slowest)
}

// justBeforeMs is how long before a fault a piece of the time line may have ended, if the fault is to explain its slowest grant.
// An older acquire was already waiting for another reason, such as an earlier fault.
const justBeforeMs = 100

// during sums up the pieces of the time line touched by a fault. It leaves out percentiles because they do not add up. A caller
// that began just before the fault waits through it, so its grant counts for the maximum.
func during(r *result.Result, f result.FaultSpan) result.Moment {
	sum := result.Moment{FromMs: f.FromMs}
	for _, m := range r.Timeline {
		isJustBefore := m.ToMs <= f.FromMs && m.ToMs > f.FromMs-justBeforeMs
		switch {
		case m.FromMs <= f.ToMs && m.ToMs > f.FromMs:
			sum.FromMs, sum.ToMs = min(sum.FromMs, m.FromMs), m.ToMs
			sum.Acquired += m.Acquired
			sum.Failed += m.Failed
			sum.Max = max(sum.Max, m.Max)
		case isJustBefore && m.FromMs+m.Max/1e3 > f.FromMs:
			sum.Max = max(sum.Max, m.Max)
		}
	}
	return sum
}

// roundTripText tells which part of a node's round trip comes from -rtt.
func roundTripText(r *result.Result, name string) string {
	for _, n := range r.Nodes {
		if n.Node == name && n.RTTMs > 0 {
			return fmt.Sprintf("Of that node's round trip, -rtt adds %s.", units.Time(n.RTTMs))
		}
	}
	return ""
}

func writeContention(b *strings.Builder, r *result.Result) {
	c := r.Contention
	if c == nil {
		return
	}
	t := table{left: 1}
	t.row("", "count", "p50", "p90", "p99", "p99.9", "max")
	t.row(append([]string{"hand-over", units.Count(c.HandOver.Count)}, latencyColumns(c.HandOver)...)...)
	t.write(b)
	b.WriteString(wrapped(sharesText(c), ""))
}

func sharesText(c *result.Contention) string {
	text := fmt.Sprintf("The longest wait was %s. Each caller got the lock %s to %s times.",
		units.Latency(c.LongestWaitUs), units.Count(c.LeastGrants), units.Count(c.MostGrants))
	if c.Gate != "" {
		text += " The first key's waiting list was given to " + c.Gate + ", the slowest node without ?gate=last. " +
			"Another node takes over while that one fails or refuses locks."
	}
	return text
}
