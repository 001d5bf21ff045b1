package show

import (
	"fmt"
	"strings"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/units"
)

func pageTitle(r *result.Result) string {
	nodes := units.Counted(len(r.Nodes), strings.TrimPrefix(r.Inputs.Nodes, "given")+" node")
	return fmt.Sprintf("%s, %s, %s: what a lock costs", nodes, loadText(r.Inputs), started(r))
}

// solid keeps a number and its unit on one line.
func solid(text string) string { return strings.ReplaceAll(text, " ", "\u00a0") }

// pageHeadline is the summary, in sentences, for readers of nothing else.
func pageHeadline(r *result.Result) []string {
	on := describeNodes(r)
	load := loadText(r.Inputs)
	acquired := r.Results[result.Acquire]
	if r.Locks() == 0 {
		return []string{
			fmt.Sprintf("No lock could be taken on %s with %s in %s.", on, load, units.Time(r.MeasuredMs)),
			failureSentence(r),
		}
	}
	acquires := "acquires"
	if r.FirstFailure().Example != "" {
		acquires = "granted acquires"
	}
	return []string{
		fmt.Sprintf("On %s, %s took %s in %s: %s a second.", on, load, units.Counted(int(r.Locks()), "lock"),
			solid(units.Time(r.MeasuredMs)), units.Rate(acquired.PerSecond)),
		fmt.Sprintf("Half of the %s took no longer than %s (p50), 99 of 100 no longer than %s (p99)%s.",
			acquires, solid(units.Latency(acquired.P50)), solid(units.Latency(acquired.P99)), waitText(r)),
		failureSentence(r) + lateness(r),
	}
}

// waitText says what acquires of contending callers mostly do.
func waitText(r *result.Result) string {
	if r.Inputs.Contend {
		return ", with the time they waited for other callers"
	}
	return ""
}

// cycleText explains the longest of the operations.
func cycleText(r *result.Result) string {
	if r.Inputs.Contend {
		return "A full cycle is acquire and release together. An acquire includes the wait for other callers."
	}
	return "A full cycle is acquire, renew and release together."
}

// lateness tells whether the schedule of an open loop was kept: if not, the callers were too few.
func lateness(r *result.Result) string {
	if r.Schedule == nil || r.Schedule.Late+r.Schedule.NotStarted == 0 {
		return ""
	}
	return fmt.Sprintf(" Of %s scheduled starts, %s came late by more than %s and %s never came.",
		units.Count(r.Schedule.Scheduled), units.Count(r.Schedule.Late),
		solid(units.Time(units.Millis(result.LateAfter))), units.Count(r.Schedule.NotStarted))
}

// failureSentence counts failures by operation: a failed acquire is a nuisance, a lost lock is more.
func failureSentence(r *result.Result) string {
	var parts []string
	for o := range result.Operations {
		var failures int64
		for _, f := range r.Failures {
			if f.Operation == o.String() {
				failures += f.Count
			}
		}
		if failures > 0 {
			all := failures + r.Results[o].Count
			parts = append(parts, fmt.Sprintf("%s of %s (%s) at %s", units.Count(failures), units.Count(all),
				solid(units.Percent(float64(failures)/float64(all))), o))
		}
	}
	if len(parts) == 0 {
		return "No call failed."
	}
	return "Failed: " + strings.Join(parts, ", ") + "."
}

func pageBanner(r *result.Result) string {
	switch {
	case r.Partial:
		return fmt.Sprintf("Partial: interrupted after %s of %s. The figures are of that part alone.",
			units.Time(r.MeasuredMs), units.Time(r.Inputs.DurationMs))
	case r.Locks() == 0 && r.FirstFailure().Example != "":
		return "No lock was taken: " + r.FirstFailure().Example
	case r.Locks() == 0:
		return "No lock was taken."
	case r.IsBusy():
		return busyText(r)
	}
	return ""
}

func pageTiles(r *result.Result) []tile {
	acquired := r.Results[result.Acquire]
	if c := r.Contention; c != nil {
		return []tile{
			{Name: "locks a second", Value: units.Rate(acquired.PerSecond)},
			{Name: "hand-over, p50", Value: latencyText(c.HandOver, c.HandOver.P50)},
			{Name: "longest wait", Value: units.Latency(c.LongestWaitUs)},
			{Name: "failed calls", Value: units.Count(r.FailedCalls())},
		}
	}
	return []tile{
		{Name: "locks a second", Value: units.Rate(acquired.PerSecond)},
		{Name: "acquire, p50", Value: latencyText(acquired.Latencies, acquired.P50)},
		{Name: "acquire, p99", Value: latencyText(acquired.Latencies, acquired.P99)},
		{Name: "failed calls", Value: units.Count(r.FailedCalls())},
	}
}

func nodesTitle(r *result.Result) string {
	if r.Floor == nil {
		return "The nodes"
	}
	return "The nodes and the floor"
}
