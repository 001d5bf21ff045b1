package load

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/clock"
)

// openCaller takes one scheduled start after the other, overdue ones first, until the time is over or ctx ends.
// It never pauses after a failure: the schedule says when the next cycle begins.
func (l *Load) openCaller(ctx context.Context, r *result.Recorder, keys []string) {
	// Allocating a timer can wait for the garbage collector, and that wait would be added to the timer's duration.
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for turn := 0; ctx.Err() == nil && clock.Precise().Before(l.until); turn++ {
		n := l.next.Add(1) - 1
		if n >= l.schedule.total {
			return
		}
		due := l.schedule.at(n)
		now := clock.Precise()
		if due.Before(l.From) && !now.Before(l.From) { // the warm-up's backlog could take up the whole run
			continue
		}
		allBusy := now.Sub(due) > result.LateAfter
		for ; now.Before(due) && ctx.Err() == nil; now = clock.Precise() { // a timer may be a step early on Windows
			timer.Reset(due.Sub(now))
			select {
			case <-ctx.Done():
			case <-timer.C:
			}
		}
		if late := now.Sub(due) > result.LateAfter; late && (ctx.Err() != nil || !now.Before(l.until)) {
			l.skip(r, due, now, allBusy)
			return
		}
		if ctx.Err() != nil { // it came first
			return
		}
		if !due.Before(l.From) {
			r.Started(now.Sub(due), allBusy)
		}
		l.cycle(ctx, r, keys[turn%len(keys)], due)
	}
}

// skip records a cycle as due and never started, with its waiting time so far.
func (l *Load) skip(r *result.Recorder, due, now time.Time, allBusy bool) {
	if due.Before(l.From) {
		return
	}
	r.Skipped(due.Sub(l.From), now.Sub(due), allBusy)
}

// skipRest records the starts due by the end (or by an interrupt) and not taken by any caller. Call it after the
// last caller is done.
func (l *Load) skipRest(end time.Time) {
	rest := result.NewRecorder(l.until.Sub(l.From))
	for n := l.next.Load(); n < l.schedule.total && l.schedule.at(n).Before(end); n++ {
		l.skip(rest, l.schedule.at(n), end, true)
	}
	l.recorders = append(l.recorders, rest)
}

func minTime(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
