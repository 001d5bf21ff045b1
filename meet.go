package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/guard"
)

// lease is what the restart guard needs to know of a request.
func (q *request) lease() guard.Lease { return guard.Lease{TTL: q.ttl, MinHold: q.minHold} }

// introduced ends the first contact with a node, and wakes the callers of meet.
func (l *Locker) introduced() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.strangers.Add(-1)
	close(l.contact)
	l.contact = make(chan struct{})
}

// meet waits for the first contact with the nodes as long as only young ones have answered, because
// their votes depend on the age of the others. It leaves the time for one round within ttl/2.
func (l *Locker) meet(ctx context.Context, q *request) (took time.Duration) {
	if l.strangers.Load() == 0 || l.guard.Off {
		return 0
	}
	defer func(begin time.Duration) { took = l.pulse.Now() - begin }(l.pulse.Now())
	limit := l.pulse.Timer(q.ttl/2 - l.nodeTimeout(q.ttl))
	defer limit.Stop()
	for {
		l.mu.Lock()
		contact := l.contact
		l.mu.Unlock()
		if l.strangers.Load() == 0 || l.knowsEnough(q) {
			return
		}
		select {
		case <-contact:
		case <-limit.C:
			if limit.Over() {
				return
			}
		case <-ctx.Done():
			return
		case <-l.life.Done():
			return
		}
	}
}

// knowsEnough reports whether a node that has answered may vote, or too many nodes are down.
func (l *Locker) knowsEnough(q *request) bool {
	down := 0
	for i, n := range l.nodes {
		if id := l.guard.Identity(i); (id.Runs > 0 || id.Silent) && l.guard.Withheld(i, q.lease(), l.clock()) == nil {
			return true
		}
		if n.Stats().Fault != nil {
			down++
		}
	}
	return down > len(l.nodes)-l.quorum
}

// awaitVotes follows a round that failed for lack of votes. If the nodes have just started together,
// it waits until they vote, or until the call ends. It reports whether another round can do better.
func (l *Locker) awaitVotes(ctx context.Context, q *request, failure *QuorumError) bool {
	var withheld []int
	for i, n := range failure.Nodes {
		if _, ok := errors.AsType[withheldError](n.Err); ok {
			withheld = append(withheld, i)
		}
	}
	if len(withheld) == 0 || failure.class != ErrNoQuorum || failure.cause != nil {
		return false
	}
	const step = 10 * time.Millisecond      // each answer of a node may change the time to wait
	limit := l.clock().Add(2 * guard.Grace) // nodes may restart again and again
	for now := l.clock(); !limit.Over(now); now = l.clock() {
		left := l.guard.Opens(q.lease(), now).Left(now)
		if left <= 0 {
			break
		}
		pauseFor(ctx, min(left, step))
		if failure.cause = l.endOf(ctx); failure.cause != nil {
			return false
		}
	}
	for _, i := range withheld {
		if l.guard.Withheld(i, q.lease(), l.clock()) == nil {
			return true
		}
	}
	return false
}

// quorumIn returns how long the nodes that are up are too young for a quorum, or 0 if their age is
// not what prevents one.
func (l *Locker) quorumIn(q *request) time.Duration {
	var waits []time.Duration
	for i, n := range l.nodes {
		if n.Stats().Fault == nil {
			waits = append(waits, l.guard.VotesIn(i, q.lease(), l.clock()))
		}
	}
	if len(waits) < l.quorum {
		return 0
	}
	slices.Sort(waits)
	return waits[l.quorum-1]
}

// endOf returns ErrClosed or ctx's error if one of them has ended a call.
func (l *Locker) endOf(ctx context.Context) error {
	if l.life.Err() != nil {
		return ErrClosed
	}
	return ctx.Err()
}
