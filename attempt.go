package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
)

// This file leads from a call to its rounds. Each step below calls the next step, and may repeat it for the reason
// given:
//
//	try                       calls tryScheduled with the option Scheduled, and otherwise tryOnce directly
//	  tryScheduled            retries until it has the lock or finds a run of the job (scheduled.go)
//	    tryOnce, or a waiter  makes attempts, and settles a tie (tie.go)
//	      attempt             asks once more if nodes were still connecting, or had all just started
//	        take              asks again if the gate was wrong (gate.go, search.go, shared.go)
//	          runRounds       asks again if connections broke
//	            runRound      is the Redlock algorithm (redlock.go)

// TryAcquireAll is TryAcquire for several keys as one lock. Each node gives all of the keys or
// none. They are renewed, fenced, lost and released together. A lock has at most 1,000 keys, of 1
// MiB each and 8 MiB together. Empty keys and duplicates are refused by name. On servers in cluster
// mode the keys must share a slot.
func (l *Locker) TryAcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(keys, ttl, opts)
	if err != nil {
		return nil, err
	}
	return l.try(ctx, &q)
}

// try acquires the keys of a request without waiting for a holder, as TryAcquireAll does.
func (l *Locker) try(ctx context.Context, q *request) (*Lock, error) {
	if err := q.checkTry(); err != nil {
		return nil, err
	}
	if q.scheduled || q.job != nil {
		return l.tryScheduled(ctx, q)
	}
	return l.tryOnce(ctx, q)
}

// tryOnce makes one attempt. If rivals have split the votes, it goes on to settle the tie.
func (l *Locker) tryOnce(ctx context.Context, q *request) (*Lock, error) {
	q.outer = l.outerReader(ctx, q)
	k, failure := l.attempt(ctx, q, route{doubtsGate: always})
	if failure != nil && failure.IsTie() {
		k, failure = l.settleTie(ctx, q, failure, l.nodes.Now().Add(-failure.Elapsed))
	}
	if failure != nil {
		return nil, l.requestError(q, failure)
	}
	return k, nil
}

// route says how the first round of an attempt asks the nodes, and what the attempt may do if the gate refuses.
type route struct {
	// Route is the route of the first round. When the attempt begins, Route.Permits is either nil or holds the one
	// permit to ask for first.
	lease.Route

	// offersAll makes the first round offer the gate all permits, instead of a sample.
	offersAll bool

	// doubtsGate reports whether a refusal by the gate is worth checking with the other nodes. The field is nil only if
	// the attempt is direct and its key has no permits.
	doubtsGate func(refusal *lease.Failure) bool

	// checkBy is the deadline for checking the gate's refusal with the other nodes. If checkBy is zero, only the usual
	// limit of a check applies (gateCheckTimeouts).
	checkBy clock.Instant
}

func always(*lease.Failure) bool { return true }

// attempt finds out whether the keys are free, and takes them if so.
func (l *Locker) attempt(ctx context.Context, q *request, via route) (*Lock, *lease.Failure) {
	if err := ctx.Err(); err != nil {
		return nil, q.notAsked(err)
	}
	if !l.enter() {
		return nil, q.notAsked(ErrClosed)
	}
	defer l.nodes.Leave()
	l.nodes.Pulse.Hold()
	defer l.nodes.Pulse.LetGo()

	begin := l.nodes.Now()
	contact := l.nodes.AwaitContact(ctx, q.forGuard(), begin, q.contactTTL())
	k, failure := l.take(ctx, q, via)
	if failure != nil {
		again, err := l.awaitVoters(ctx, q.forGuard(), contact, failure)
		failure = failure.WithCause(err)
		if again && q.retriedAfter > 0 { // a first attempt keeps its hold, because a later instance may wait as long
			q.retriedAfter += l.nodes.Now().Since(begin)
		}
		if again {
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
// have all just started, awaitVoters waits for those nodes and reports whether another round is worthwhile. If the wait
// is cut short, it returns ctx's error or ErrClosed.
func (l *Locker) awaitVoters(ctx context.Context, r guard.Request, c nodeset.Contact, f *lease.Failure) (bool, error) {
	if f.Denied || f.Cause != nil {
		return false, nil
	}
	return l.nodes.AwaitVoters(ctx, r, c, f.Reasons)
}

// take acquires the keys in the way that fits the caller: as a reader, as the holder of one of several permits, as a
// waiter, or with plain rounds.
func (l *Locker) take(ctx context.Context, q *request, via route) (*Lock, *lease.Failure) {
	switch {
	case q.shared:
		return l.join(ctx, q, via)
	case q.permits > 1:
		return l.searchPermit(ctx, q, via)
	case via.List != nil:
		return l.takeInTurn(ctx, q, via)
	default:
		return l.runRounds(ctx, q, via.Route)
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

// outage returns a failure if too few nodes could vote now, and otherwise nil. A refusal by the gate says nothing about
// the other nodes, so without this check a standby that could never take over would look healthy.
func (l *Locker) outage(q *request) *lease.Failure {
	nodes, f := l.nodes, q.notAsked(nil)
	for i, n := range nodes.All() {
		err := cmp.Or(n.Err(), nodes.Guard.Withheld(i, q.forGuard(), nodes.Now()))
		if err != nil {
			f.Tally.Failed++
		}
		f.Reasons = append(f.Reasons, cmp.Or(err, round.ErrNotAsked))
	}
	if nodes.Len()-f.Tally.Failed >= nodes.Quorum {
		return nil
	}
	return f
}
