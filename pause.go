package redlock

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
)

// No node votes before it has run for a TTL (package guard), so a young quorum means a pause for new locks. Calls normally fail
// in that pause. But a first program, or a test, starts together with its server, and would then always fail. So under
// GuardAuto, a call waits for nodes that its Locker has never known in another run. This file has that first wait.

const (
	// longestPause limits the first wait, and covers a TTL of a minute. It counts from Open, because a Locker that has run for
	// long must keep its time limits, even if it then meets a node for the first time.
	longestPause = 65 * time.Second

	// mostPausing is how many calls of a Locker may be waiting when another joins them for a pause. A service that starts
	// together with its server gets requests meanwhile, and each blocked call takes about 20 kB.
	mostPausing = 1000

	// mostRetrying is that limit for a call of Acquire whose own time to wait outlasts the pause. Every call with a deadline
	// of 5 s does so in the last 5 s, and at 5,000 calls a second they would take 700 MB and then time out together.
	mostRetrying = 2000

	silentPause = 2 * time.Second        // a longer wait would look like a hang, so it is logged
	pauseStep   = 250 * time.Millisecond // how often a waiting call looks for news of the nodes
	lastRound   = 100 * time.Millisecond // what a call needs of its deadline after the pause
)

// pauseEnd returns when a quorum gets its votes on q, or has got them. ok is false if that depends on nodes for which no call waits.
// The adapter also waits after a restart that it has seen, because many users of redsync go on without the lock after an error.
func (l *Locker) pauseEnd(q *request) (end clock.Instant, ok bool) {
	if l.cfg.guard != GuardAuto {
		return end, false
	}
	return l.nodes.QuorumAt(q.forGuard(), l.nodes.Now(), l.cfg.isAdapter)
}

// admit reports whether a call may wait for a pause with this end. It may count the call as waiting.
func (l *Locker) admit(ctx context.Context, q *request, end clock.Instant) bool {
	if q.isJob() && q.minHold > 0 { // its retries wait instead, because they also look for the hold of another instance
		return false
	}
	now, limit := l.nodes.Now(), l.opened.Add(longestPause)
	if l.cfg.isAdapter {
		limit = q.since.Add(longestPause - q.spent)
	}
	if q.minHold > 0 && !q.holdFollowsPause { // a later start could come after the end of another instance's hold
		limit = clock.Earlier(limit, q.since.Add(q.minHold/4))
	}
	if deadline, ok := ctx.Deadline(); ok {
		limit = clock.Earlier(limit, now.Add(time.Until(deadline)-lastRound))
	}
	if !end.Over(limit) {
		return false
	}
	if !end.Over(now) {
		l.observer.beginWait(q)
	}
	return q.rank <= mostPausing
}

// awaitPause is called after a round has failed, in an attempt that began at begin. If there was a pause, and the call may wait
// for it, awaitPause returns true at its end. Otherwise it returns the failure of the attempt.
func (l *Locker) awaitPause(ctx context.Context, q *request, begin clock.Instant, f *lease.Failure) (again bool, _ *lease.Failure) {
	if f.Denied || f.Cause != nil {
		return false, f
	}
	end, ok := l.pauseEnd(q)
	if !ok || end.Over(begin) {
		return false, f
	}
	q.since = cmp.Or(q.since, begin)
	if q.waiter == nil {
		defer l.observer.endWait(q)
	}
	if !l.admit(ctx, q, end) {
		if q.waiter != nil { // it retries for as long as its caller has asked
			l.announcePause(q, q.waiter.Patience())
		}
		return false, f
	}
	if q.waiter == nil {
		if refusal := l.findHolder(ctx, q); refusal != nil {
			return false, refusal
		}
	}
	l.announcePause(q, longestPause)
	if q.waiter != nil {
		q.waiter.Pause(end)
	}
	for now := l.nodes.Now(); !end.Over(now); now = l.nodes.Now() {
		if q.waiter != nil {
			q.waiter.Report(f)
		}
		if err := l.nodes.Sleep(ctx, min(end.Left(now), pauseStep)); err != nil {
			return false, f.WithCause(err)
		}
		// A node that comes up can end the pause sooner, and a restart can prolong it. If a node is only down, it may be back in time.
		if next, ok := l.pauseEnd(q); ok && l.admit(ctx, q, next) {
			end = next
		} else if l.nodes.QuorumIn(q.forGuard(), l.nodes.Now()) > 0 {
			break // the call no longer waits, but its error must tell of the restart
		}
	}
	return true, nil
}

// allowForWait adjusts the hold of a call that has waited for votes since begin. A hold that began late would also refuse
// the next run of the work, so it counts from the start of a call that does not wait for a holder.
func (l *Locker) allowForWait(q *request, begin clock.Instant, wasPause bool) {
	switch now := l.nodes.Now(); {
	case q.began == nil:
	case wasPause && q.holdFollowsPause:
		*q.began = jobStart{at: now, delayed: l.nodes.Pulse.TotalDelay()}
	case wasPause, q.retriedAfter > 0: // after a brief wait, a first attempt keeps its hold, because a later instance may wait as long
		q.retriedAfter += now.Since(begin)
	}
}

// shedsWaiter reports whether a call of Acquire should try only once, because too many calls are waiting in a pause.
// patience is its own time to wait. A call that waits for ever, such as that of a standby, is never shed.
func (l *Locker) shedsWaiter(q *request, patience time.Duration) bool {
	waiting := l.observer.waiting.Load()
	if waiting < mostPausing || patience == math.MaxInt64 {
		return false
	}
	end, ok := l.pauseEnd(q)
	left := end.Left(l.nodes.Now())
	return ok && (left > patience || left > 0 && waiting >= mostRetrying)
}

// announcePause tells the user if a pause will block a call for long. patience is how much longer the call may wait. Only the
// first such call is announced, and for the adapter the first after each restart.
func (l *Locker) announcePause(q *request, patience time.Duration) {
	end, ok := l.pauseEnd(q)
	left := end.Left(l.nodes.Now())
	if !ok || min(left, patience) <= silentPause {
		return
	}
	run := int32(1)
	if l.cfg.isAdapter {
		for _, n := range l.nodes.All() {
			run = max(run, n.Identity().Runs)
		}
	}
	switch {
	case l.observer.announcedRun.Swap(run) == run:
	case l.cfg.onPause != nil:
		l.cfg.onPause(left, l.adviceForTests())
	default: // even without WithLogger, because a test that seems to hang has no other clue
		shieldedLogger(cmp.Or(l.cfg.logger, slog.Default())).Warn(fmt.Sprintf(
			"redlock: new locks must wait %v, until Redis has run for a TTL: it has just started or failed over, "+
				"and may have forgotten locks that are still held%s", clock.Rounded(left), l.adviceForTests()))
	}
}

// adviceForTests returns a clause on how to turn the guard off. It returns "" after a restart or failover, because locks
// may then really have been forgotten.
func (l *Locker) adviceForTests() string {
	switch {
	case slices.ContainsFunc(l.nodes.All(), func(n *nodeset.Node) bool { return n.Identity().HasChanged() }):
		return ""
	case l.cfg.isAdapter:
		return "; only in tests, avoid this with REDSYNC_RESTART_GUARD=off"
	}
	return "; only in tests, avoid this with redlock.WithRestartGuard(redlock.GuardOff)"
}

// adviceOnPause is for the error of a call that has failed only because of a pause, which lasts so much longer.
func (l *Locker) adviceOnPause(q *request, lasts time.Duration) string {
	const ends = seam.PauseEnds
	_, isFirstRun := l.nodes.QuorumAt(q.forGuard(), l.nodes.Now(), false)
	switch {
	case l.cfg.guard != GuardAuto || lasts <= guard.Grace:
		return ends
	case isFirstRun:
		return ends + l.adviceForTests()
	case l.nodes.Len() == 1 && !l.cfg.isAdapter && q.minHold == 0: // with a shorter pause, a forgotten hold repeats its job sooner
		return ends + "; GuardBrief shortens it to 2s, but can admit a second holder while the first is paused or cut off"
	}
	return ends
}
