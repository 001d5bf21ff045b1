package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
)

// A round has one node timeout. What may take longer is waited for outside it: the first contact with
// the nodes, and the first seconds of nodes that have started together.

// Contact is how far the first contact with the nodes had come when a call stopped waiting for it.
type Contact struct {
	deadline   Deadline
	connecting []int // the nodes that it still waited for
}

// WithheldError is the reason why the restart guard gives a node no vote.
type WithheldError struct{ Reason error }

func (e WithheldError) Error() string { return e.Reason.Error() }

// AwaitContact waits for the first contact with the nodes, until a quorum of them can vote on r or is out of
// reach. For a call that began at begin, it leaves the time for one round within half of the TTL. It returns
// at once if all nodes have been contacted, and when ctx or Shutdown ends the call.
func (s *Set) AwaitContact(ctx context.Context, r guard.Request, begin clock.Instant, ttl time.Duration) Contact {
	by := s.Deadline(begin, ttl/2-s.TimeoutFor(ttl))
	return Contact{deadline: by, connecting: s.awaitConnected(ctx, r, s.Quorum, by)}
}

// awaitConnected waits until enough nodes can vote or a quorum is out of reach, and returns the nodes that are
// still connecting. Young nodes do not end the wait, because their votes depend on the age of the others.
func (s *Set) awaitConnected(ctx context.Context, r guard.Request, enough int, by Deadline) []int {
	for s.connecting.Load() > 0 {
		contacted := *s.contacted.Load()
		voters, down, connecting := s.countVoters(r)
		settled := len(connecting) == 0 || voters >= enough || down > len(s.nodes)-s.Quorum
		left := s.Left(by)
		if settled || left <= 0 || ctx.Err() != nil {
			return connecting
		}
		select {
		case <-contacted:
		case <-time.After(left):
		case <-ctx.Done():
		case <-s.ctx.Done():
		}
	}
	return nil
}

// endFirstContact is called once by each node, whether or not it has connected.
func (s *Set) endFirstContact() {
	s.connecting.Add(-1)
	close(*s.contacted.Swap(new(make(chan struct{}))))
}

func (s *Set) countVoters(r guard.Request) (voters, down int, connecting []int) {
	for i, n := range s.nodes {
		switch {
		case !n.Introduced():
			connecting = append(connecting, i)
		case n.IsDown():
			down++
		case s.CanVote(i, r):
			voters++
		}
	}
	return voters, down, connecting
}

// CanVote reports whether node i can vote on an acquire now.
func (s *Set) CanVote(i int, r guard.Request) bool {
	n := s.nodes[i]
	return n.Introduced() && !n.IsDown() && s.Guard.SameServer(i) == nil && s.Guard.Withheld(i, r, s.Now()) == nil
}

// AwaitVoters follows a round that failed for lack of votes; reasons tells why each node gave none. It waits
// for the nodes that were still connecting at c, and up to twice guard.Grace for those that have started
// together. It reports whether one of them can vote now. If ctx or Shutdown ends the wait, the error is that
// of Err.
func (s *Set) AwaitVoters(ctx context.Context, r guard.Request, c Contact, reasons []error) (bool, error) {
	var late []int
	for i, reason := range reasons {
		_, young := reason.(WithheldError)
		_, silent := reason.(TimeoutError)
		mayStillConnect := silent && slices.Contains(c.connecting, i) && s.Left(c.deadline) > 0
		if young || mayStillConnect {
			late = append(late, i)
		}
	}
	if len(late) == 0 {
		return false, nil
	}
	s.awaitConnected(ctx, r, len(s.nodes), c.deadline)
	const step = 10 * time.Millisecond    // each answer of a node may change the time to wait
	limit := s.Now().Add(2 * guard.Grace) // nodes may restart again and again
	for now := s.Now(); !limit.Over(now); now = s.Now() {
		left := s.Guard.Opens(r, now).Left(now)
		if left <= 0 || s.Sleep(ctx, min(left, step)) != nil {
			break
		}
	}
	if err := s.Err(ctx); err != nil {
		return false, err
	}
	return slices.ContainsFunc(late, func(i int) bool { return s.CanVote(i, r) }), nil
}

// QuorumIn returns how long the nodes that are up are too young for a quorum, or 0 if their age is
// not what prevents one.
func (s *Set) QuorumIn(r guard.Request) time.Duration {
	var waits []time.Duration
	for i, n := range s.nodes {
		if !n.IsDown() {
			waits = append(waits, s.Guard.VotesIn(i, r, s.Now()))
		}
	}
	if len(waits) < s.Quorum {
		return 0
	}
	slices.Sort(waits)
	return waits[s.Quorum-1]
}
