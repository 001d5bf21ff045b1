package e2e

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// milestone is something that must happen in a soak, because a history without it proves too little.
type milestone string

// Workers report these.
const (
	readerTries    milestone = "readers by TryDo"
	readerNests    milestone = "nested readers"
	readerReenters milestone = "reentrant readers"
	writerReenters milestone = "reentrant writers"
	jobFinished    milestone = "jobs with a hold"
	jobSkipped     milestone = "jobs skipped"
	holdEverywhere milestone = "holds on all nodes"
)

// The grants show these.
const (
	enoughPlainLocks milestone = "two plain locks a second"
	readersOverlap   milestone = "readers of different workers together"
)

func permitGranted(permit int) milestone { return milestone(fmt.Sprintf("of permit %d", permit)) }

// milestones lists those that workers report.
func milestones() []milestone {
	list := []milestone{
		readerTries, readerNests, readerReenters, writerReenters, jobFinished, jobSkipped, holdEverywhere,
	}
	for permit := range soakPermits {
		list = append(list, permitGranted(permit))
	}
	return list
}

func (h *history) reach(m milestone) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reached[m] = h.now()
	h.counts["reached: "+string(m)]++
}

// await returns when the history is so long and no milestone is missing, or when ctx ends.
func (h *history) await(ctx context.Context, length time.Duration) {
	for sleep(ctx, 100*time.Millisecond) {
		if h.now() >= length && len(h.missing(length)) == 0 {
			return
		}
	}
}

// missing returns what a soak of this length still lacks. A milestone counts only from its last minute on,
// so that a kind of lock that gets stuck early is noticed.
func (h *history) missing(length time.Duration) (missing []milestone) {
	h.mu.Lock()
	defer h.mu.Unlock()
	since := max(0, length-time.Minute)
	for _, m := range milestones() {
		if h.reached[m] <= since {
			missing = append(missing, m)
		}
	}
	if !h.readersOverlapAfter(since) {
		missing = append(missing, readersOverlap)
	}
	if len(h.plainGrantTimes()) <= int(2*length.Seconds()) {
		missing = append(missing, enoughPlainLocks)
	}
	return missing
}

// readersOverlapAfter ignores readers of the same worker, because nested ones always overlap.
func (h *history) readersOverlapAfter(since time.Duration) bool {
	readers := slices.DeleteFunc(slices.Clone(h.grants), func(g grant) bool { return !g.shared || g.end <= since })
	slices.SortFunc(readers, func(a, b grant) int { return cmp.Compare(a.got, b.got) })
	var last grant
	for _, g := range readers {
		if g.got < last.end && g.worker != last.worker {
			return true
		}
		if g.end > last.end {
			last = g
		}
	}
	return false
}

func (h *history) plainGrantTimes() (times []time.Duration) {
	for _, g := range h.grants {
		if slices.Contains(soakKeys, g.key) {
			times = append(times, g.got)
		}
	}
	return times
}

// longestGap is the longest time to end in which no plain lock was granted.
func (h *history) longestGap(end time.Duration) time.Duration {
	times := slices.DeleteFunc(h.plainGrantTimes(), func(got time.Duration) bool { return got >= end })
	times = append(times, 0, end)
	slices.Sort(times)
	var gap time.Duration
	for i := 1; i < len(times); i++ {
		gap = max(gap, times[i]-times[i-1])
	}
	return gap
}
