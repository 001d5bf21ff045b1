package redlock

import (
	"cmp"
	"context"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/contend"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

// This file leads from a call to its rounds. Each step below calls the next step, and may repeat it for the reason
// given:
//
//	try                       calls tryScheduled with the option Scheduled, and otherwise tryOnce directly
//	  tryScheduled            retries until it has the lock or finds a run of the job (scheduled.go)
//	    tryOnce, or await     makes attempts, and settles a tie (wait.go)
//	      attempt             asks once more if nodes were still connecting, or too young to vote
//	        take              looks for a lost hold (earlier_run.go), and asks again if the gate was wrong
//	          runRounds       asks again if connections broke
//	            runRound      is the Redlock algorithm (redlock.go)
//
// These loops only run rounds. When and how to ask again, for a contended key or after a pause, is decided by package contend.

// try acquires the keys of a request without waiting for a holder, as TryAcquireAll does.
func (l *Locker) try(ctx context.Context, q *request) (*Lock, error) {
	if err := q.checkTry(); err != nil {
		return nil, err
	}
	if q.minHold > 0 {
		q.began = &jobStart{at: l.nodes.Now(), delayed: l.nodes.Pulse.TotalDelay()}
	}
	if q.isJob() {
		return l.tryScheduled(ctx, q)
	}
	return l.tryOnce(ctx, q)
}

// tryOnce makes one attempt. If rivals have split the votes, it goes on to settle the tie.
func (l *Locker) tryOnce(ctx context.Context, q *request) (*Lock, error) {
	q.outer = l.outerReader(ctx, q)
	k, failure := l.attempt(ctx, q, contend.FirstTry())
	if failure != nil && failure.IsTie() {
		k, failure = l.settleTie(ctx, q, failure, l.nodes.Now().Add(-failure.Elapsed))
	}
	if failure != nil {
		l.callFailed(ctx, q, failure)
		return nil, l.requestError(q, failure)
	}
	return k, nil
}

// settleTie retries after an attempt that has split the votes, until it gets the lock, finds a holder, fails for
// another reason, or runs out of time. begin is when the call started.
func (l *Locker) settleTie(
	ctx context.Context, q *request, failure *lease.Failure, begin clock.Instant,
) (k *Lock, _ *lease.Failure) {
	tie := l.advisers.NewTie(q.forAdvisers(), failure)
	for failure != nil {
		via, final := tie.Next(ctx, failure)
		if final != nil {
			return nil, final.After(l.nodes.Now().Since(begin))
		}
		k, failure = l.attempt(ctx, q, via)
	}
	return k, nil
}

// attempt finds out whether the keys are free, and takes them if so.
func (l *Locker) attempt(ctx context.Context, q *request, via contend.Route) (*Lock, *lease.Failure) {
	if err := ctx.Err(); err != nil {
		return nil, q.notAsked(lease.OpAcquire, err)
	}
	if !l.enter() {
		return nil, q.notAsked(lease.OpAcquire, ErrClosed)
	}
	defer l.nodes.Leave()
	l.nodes.Pulse.Hold()
	defer l.nodes.Pulse.LetGo()

	begin := l.nodes.Now()
	contact := l.nodes.AwaitContact(ctx, q.forGuard(), begin, q.contactTTL())
	k, failure := l.take(ctx, q, via)
	if failure != nil {
		hasNewVoter, err := l.awaitVoters(ctx, q.forGuard(), contact, failure)
		failure = failure.WithCause(err)
		findHolder := func() *lease.Failure { return l.findHolder(ctx, q) }
		var isPauseOver bool
		isPauseOver, failure = l.advisers.AwaitPause(ctx, q.forAdvisers(), &q.call, begin, failure, findHolder)
		if isPauseOver || hasNewVoter && failure.Cause == nil && !failure.Denied {
			l.allowForWait(q, begin, isPauseOver)
			k, failure = l.take(ctx, q, via)
		}
	}
	elapsed := l.nodes.Now().Latency(begin)
	if failure != nil {
		failure.Elapsed = elapsed
	}
	l.attemptDone(ctx, q, elapsed, failure)
	return k, failure
}

// awaitVoters is called after a failed round. If the round lacked the votes of nodes that are still connecting, or that
// are in a brief pause, awaitVoters waits for those nodes and reports whether another round is worthwhile. If the wait
// is cut short, it returns ctx's error or ErrClosed.
func (l *Locker) awaitVoters(ctx context.Context, r guard.Request, c nodeset.Contact, f *lease.Failure) (bool, error) {
	if f.Denied || f.Cause != nil {
		return false, nil
	}
	return l.nodes.AwaitVoters(ctx, r, c, f.Reasons)
}

// take acquires the keys with plain rounds, or with those that an adviser plans for a reader, a permit or a waiter.
func (l *Locker) take(ctx context.Context, q *request, via contend.Route) (*Lock, *lease.Failure) {
	if q.holdFollowsPause {
		l.coverPauseEnd(q)
	}
	if refusal := l.findLostHold(ctx, q); refusal != nil {
		return nil, refusal
	}
	var keys []string
	switch {
	case q.shared:
	case q.permits > 1 || via.List != nil:
		keys = l.leases.StoredKeys(q.keys)
	default:
		return l.runRounds(ctx, q, via.Route)
	}
	adviser, route := l.advisers.NewAttempt(ctx, q.forAdvisers(), keys, via)
	for {
		k, failure := l.runRounds(ctx, q, route)
		if failure != nil {
			route, failure = adviser.Next(ctx, failure)
		}
		if k != nil || failure != nil {
			return k, failure
		}
	}
}

// runRounds repeats runRound for up to a node timeout while it fails for transient reasons, such as a broken
// connection.
func (l *Locker) runRounds(ctx context.Context, q *request, via lease.Route) (*Lock, *lease.Failure) {
	start := l.nodes.Now()
	by := l.nodes.Deadline(start, l.timeoutOf(q))
	var k *Lock
	var failure, tie *lease.Failure
	for {
		if q.value == nil {
			k, failure = l.runRound(ctx, q, via, start, &by)
		} else {
			k, failure = l.runRoundWithValue(ctx, q, via, start, &by)
		}
		if failure == nil {
			return k, nil
		}
		if failure.IsTie() {
			tie = failure
		}
		if !failure.Transient || l.nodes.Left(by) <= 0 {
			break
		}
		start = l.nodes.Now()
		via = via.Again(q.shared)
	}
	if failure.Denied || failure.Cause != nil {
		return nil, failure
	}
	return nil, cmp.Or(tie, failure) // a repeated round may have had too little time to show the tie
}
