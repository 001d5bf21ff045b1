package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
)

// A round has one node timeout. What may take longer is waited for outside it: the first contact with
// the nodes, and the first seconds of nodes that have started together.

// introduced ends the first contact with a node, and wakes the callers of meet.
func (s *nodeSet) introduced() {
	s.unmet.Add(-1)
	close(*s.contact.Swap(new(make(chan struct{}))))
}

// contactDeadline returns how long a call waits for first contacts: it leaves the time for one round
// within half of the TTL.
func (s *nodeSet) contactDeadline(now clock.Instant, ttl time.Duration) deadline {
	return s.deadline(now, ttl/2-s.nodeTimeout(ttl))
}

// meet waits for the first contact with the nodes, until so many of them may vote or a quorum is out
// of reach. Young nodes do not end the wait, because their votes depend on the age of the others. It
// returns the nodes that are still not met.
func (s *nodeSet) meet(ctx context.Context, lease guard.Lease, enough int, by deadline) (unmet []int) {
	for s.unmet.Load() > 0 {
		contact := *s.contact.Load()
		voters, down, unmet := s.contacts(lease)
		left := s.left(by)
		if len(unmet) == 0 || voters >= enough || down > len(s.nodes)-s.quorum || left <= 0 || ctx.Err() != nil {
			return unmet
		}
		select {
		case <-contact:
		case <-time.After(left):
		case <-ctx.Done():
		case <-s.life.Done():
		}
	}
	return nil
}

func (s *nodeSet) contacts(lease guard.Lease) (voters, down int, unmet []int) {
	for i, n := range s.nodes {
		switch {
		case !n.Introduced():
			unmet = append(unmet, i)
		case n.isDown():
			down++
		case s.votes(i, lease):
			voters++
		}
	}
	return voters, down, unmet
}

// votes reports whether node i can vote on an acquire now.
func (s *nodeSet) votes(i int, lease guard.Lease) bool {
	n := s.nodes[i]
	return n.Introduced() && !n.isDown() && s.guard.SameServer(i) == nil && s.guard.Withheld(i, lease, s.clock()) == nil
}

// awaitVotes follows a round that failed for lack of votes. It waits for the nodes that were not met
// before the round, and for those of a common start, and reports whether one of them can vote now. If
// ctx or Close ends the wait, that becomes the cause of the failure.
func (s *nodeSet) awaitVotes(ctx context.Context, lease guard.Lease, unmet []int, by deadline, f *QuorumError) bool {
	var late []int
	for i, n := range f.Nodes {
		_, young := n.Err.(withheldError)
		if _, silent := n.Err.(timeoutError); young || silent && slices.Contains(unmet, i) && s.left(by) > 0 {
			late = append(late, i)
		}
	}
	if len(late) == 0 || f.class != ErrNoQuorum || f.cause != nil {
		return false
	}
	s.meet(ctx, lease, len(s.nodes), by)
	const step = 10 * time.Millisecond      // each answer of a node may change the time to wait
	limit := s.clock().Add(2 * guard.Grace) // nodes may restart again and again
	for now := s.clock(); !limit.Over(now); now = s.clock() {
		if left := s.guard.Opens(lease, now).Left(now); left <= 0 || s.pause(ctx, min(left, step)) != nil {
			break
		}
	}
	f.cause = s.endOf(ctx)
	return f.cause == nil && slices.ContainsFunc(late, func(i int) bool { return s.votes(i, lease) })
}

// quorumIn returns how long the nodes that are up are too young for a quorum, or 0 if their age is
// not what prevents one.
func (s *nodeSet) quorumIn(lease guard.Lease) time.Duration {
	var waits []time.Duration
	for i, n := range s.nodes {
		if !n.isDown() {
			waits = append(waits, s.guard.VotesIn(i, lease, s.clock()))
		}
	}
	if len(waits) < s.quorum {
		return 0
	}
	slices.Sort(waits)
	return waits[s.quorum-1]
}
