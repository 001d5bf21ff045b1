package redlock

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// majority returns the quorum for this many configured nodes, whether or not they answer. Any two majorities
// share a node, and a node holds one token for a key, so two clients cannot both have a quorum.
//
// A round (internal/round) counts each node as granted, refused or failed, and silence is a failure. It is won
// at the quorum-th grant, without waiting for the other nodes. With five nodes, an acquire ends like this:
//
//	granted  refused  failed
//	3        1        1       won
//	0        3        2       ErrHeld: refusals alone rule out a quorum
//	1        1        3       ErrNoQuorum: failures decide
//
// The exception is a tie: there are grants and refusals, and together they make a quorum. Rivals may have split
// the votes for a free key, so settleTie finds out before the call returns.
func majority(nodes int) int { return nodes/2 + 1 }

// classOf returns the class of the error for an operation that has found no quorum.
func classOf(f *lease.Failure) error {
	noNodeAsked := f.Reasons == nil
	switch {
	case errors.Is(f.Cause, ErrLost) || errors.Is(f.Cause, ErrReleased):
		return nil // the lock ended before the nodes had answered, and the cause says how
	case f.Op == lease.OpAcquire && noNodeAsked && f.Denied:
		return errAwaited // other callers of this Locker came first
	case f.Op == lease.OpAcquire && noNodeAsked:
		return ErrNotAcquired
	case !f.Denied:
		return ErrNoQuorum
	case f.IsWritersTurn():
		return errWritersTurn
	case f.Op == lease.OpAcquire:
		return ErrHeld
	}
	return ErrLost
}

// outage returns a failure if too few nodes could vote now, and otherwise nil. The gate's refusal does not
// show that, so a standby that could never take over would look healthy.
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

// awaitVoters follows a round that has failed. If it lacked the votes of nodes that are still connecting, or
// have all just started, it waits for them and reports whether another round is worth it. If ctx or Close ends
// the wait, that becomes the cause of the failure.
func (l *Locker) awaitVoters(ctx context.Context, r guard.Request, c nodeset.Contact, f *lease.Failure) (again bool) {
	if f.Denied || f.Cause != nil {
		return false
	}
	again, f.Cause = l.nodes.AwaitVoters(ctx, r, c, f.Reasons)
	return again
}

// settleTie follows an attempt that has split the votes with other callers, in a call that started at begin.
// For one node timeout, all of them try again through a gate: they ask the same node first, and go on
// only if it grants, so one caller is ahead. The refusals may also come from a holder that lacks some nodes, so
// settleTie looks for one before each attempt.
func (l *Locker) settleTie(
	ctx context.Context, q *request, failure *lease.Failure, begin clock.Instant,
) (k *Lock, _ *lease.Failure) {
	timeout, trip := l.lingerFor(q.ttl), failure.RoundTime
	end := l.nodes.Now().Add(timeout)
	friend := wire.Free
	if q.shared {
		friend = wire.HolderOf(wire.Readers)
	}
	for n := 0; failure.Cause == nil && !failure.IsWritersTurn() && (failure.Denied || failure.IsTie()); n++ {
		permits := wire.PermitNames(wire.KeyOf(failure.Key), q.permits)
		patience := max(trip+trip/2, time.Millisecond) // a hung node must not use up the time for the tie
		if l.nodes.AreHeld(ctx, permits, friend, min(patience, end.Left(l.nodes.Now()))) {
			failure.Denied = true
			break
		}
		if n > 0 {
			jitter := l.nodes.Chance.Float64("")
			_ = l.nodes.Sleep(ctx, waiting.Backoff(max(trip, time.Millisecond)/2, timeout/8, n-1, jitter))
		}
		failure.Cause = l.nodes.Err(ctx)
		if failure.Cause != nil || n > 0 && end.Over(l.nodes.Now()) {
			break
		}
		gate := l.nodes.TieGate(failure.Key, q.forGuard(), l.nodes.Now())
		// Now and then all nodes are asked, because the gate may keep the token of a process that has ended.
		a := approach{via: lease.Route{Gate: gate}, persists: always, end: end}
		a.via.AtOnce = q.permits == 1 && n%4 == 3
		k, failure = l.attempt(ctx, q, a)
		if failure == nil {
			return k, nil
		}
	}
	failure.Elapsed = l.nodes.Now().Since(begin)
	return nil, failure
}
