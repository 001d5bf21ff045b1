package nodeset

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/guard"
)

// A round lasts at most one node timeout. Two things may take longer, so callers wait for them outside the round: the
// first contact with the nodes, and the brief pauses of the restart guard.

// Contact records which nodes were still making their first connection when [Set.AwaitContact] returned.
type Contact struct {
	deadline   Deadline
	connecting []int // the indexes of the nodes that were still connecting
}

// AwaitContact waits for the first contact with the nodes, until a quorum of them can vote on r or a quorum is out of
// reach. It stops waiting early enough for one round to end within half of the TTL, counted from begin, which is when
// the call began. It returns immediately if all nodes have been contacted, if ctx ends, or after Shutdown.
func (s *Set) AwaitContact(ctx context.Context, r guard.Request, begin clock.Instant, ttl time.Duration) Contact {
	by := s.Deadline(begin, ttl/2-s.TimeoutFor(ttl))
	return Contact{deadline: by, connecting: s.awaitConnected(ctx, r, s.Quorum, by)}
}

// AwaitQuorumContact is AwaitContact for a call without a TTL. It waits for up to askTimeouts node timeouts, because a first
// contact takes several round trips. A node whose contact exceeds the node's own limit counts as down, and is not awaited further.
func (s *Set) AwaitQuorumContact(ctx context.Context) {
	s.awaitConnected(ctx, guard.Request{}, s.Quorum, s.Deadline(s.Now(), askTimeouts*s.Timeout()))
}

// AwaitAllContacts waits for the first contact with a quorum, and gives the other nodes one more node timeout. Its result
// has an error for each node that is still connecting then.
func (s *Set) AwaitAllContacts(ctx context.Context) (silent []error) {
	s.AwaitQuorumContact(ctx)
	silent = make([]error, s.Len())
	for _, i := range s.awaitConnected(ctx, guard.Request{}, s.Len(), s.Deadline(s.Now(), s.Timeout())) {
		silent[i] = TimeoutError(s.Timeout())
	}
	return silent
}

// AwaitIntroduction waits for the end of n's first contact. It returns false if the limit passes first, or ctx ends.
func (s *Set) AwaitIntroduction(ctx context.Context, n *Node, limit time.Duration) bool {
	end := s.Pulse.Now() + limit
	for {
		contacted := *s.contacted.Load()
		if n.Introduced() {
			return true
		}
		if _, inTime := pulse.Receive(ctx, s.Pulse, end-s.Pulse.Now(), contacted); !inTime {
			return false
		}
	}
}

// awaitConnected waits until the given number of nodes (enough) can vote, a quorum is out of reach, or the
// deadline has passed. It returns the nodes that are still connecting. A node that is too young to vote counts neither
// as a voter nor as down, because a caller may wait for its vote.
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

// endFirstContact wakes the callers that wait for a first contact. Each node calls it once, when its first contact has
// succeeded or failed.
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
	return n.Introduced() && !n.IsDown() && s.Guard.Judge(i, r, s.Now()).Reason == guard.Votes
}

// AwaitVoters is called after a round has failed for lack of votes; reasons holds why each node did not grant. It waits
// for the nodes that c lists as still connecting, for their declarations, and then up to twice guard.Grace for the end of a brief
// pause ([guard.Guard.Opens]). It reports whether a node that was too young or still connecting can vote now. If ctx or Shutdown
// ends the wait, AwaitVoters returns the error from Set.Err.
func (s *Set) AwaitVoters(ctx context.Context, r guard.Request, c Contact, reasons []error) (bool, error) {
	var late []int
	for i, reason := range reasons {
		_, young := reason.(guard.WithheldError)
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
	s.ReadDeclarations(ctx, r)
	const step = 10 * time.Millisecond    // sleep in short steps, because any reply from a node may change when votes count
	limit := s.Now().Add(2 * guard.Grace) // without a limit, nodes that keep restarting would prolong the wait forever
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

// QuorumIn returns how long it will take until a quorum of the nodes that are up is old enough to vote. It returns 0 if
// a quorum is old enough already, or if fewer than a quorum are up.
func (s *Set) QuorumIn(r guard.Request, now clock.Instant) time.Duration {
	if at, ok := s.QuorumAt(r, now, true); ok {
		return max(0, at.Left(now))
	}
	return 0
}

// QuorumAt returns when a quorum of the nodes that are up is, or was, old enough to vote. ok is false if there is no such quorum.
// Unless afterRestarts is set, it leaves out young nodes that this Locker has known in a former run.
func (s *Set) QuorumAt(r guard.Request, now clock.Instant, afterRestarts bool) (at clock.Instant, ok bool) {
	waits := make([]time.Duration, 0, 7) // on the stack, for every usual number of nodes
	for i, n := range s.nodes {
		standing := s.Guard.Judge(i, r, now)
		if !n.Introduced() || n.IsDown() || standing.Reason != guard.Votes && !standing.IsPause() {
			continue
		}
		wait := standing.Left
		// A restarted server may have refused renewals only at first, and while it is young, no acquire can show that.
		mayHaveRecovered := afterRestarts && wait > 0
		switch {
		case n.Refusal() != nil && !mayHaveRecovered:
		case afterRestarts || n.Identity().Runs <= 1:
			waits = append(waits, wait)
		case wait <= 0:
			waits = append(waits, longAgo)
		}
	}
	if len(waits) < s.Quorum {
		return at, false
	}
	slices.Sort(waits)
	return now.Add(waits[s.Quorum-1]), true
}

const longAgo = -24 * time.Hour

// HasRunSince reports whether node i has been contacted, and has shown no start after then.
func (s *Set) HasRunSince(i int, then clock.Instant) bool {
	return s.nodes[i].Introduced() && !s.Guard.StartedSince(i, then)
}

// HaveAllRunSince is HasRunSince for all nodes.
func (s *Set) HaveAllRunSince(then clock.Instant) bool {
	return !slices.ContainsFunc(s.nodes, func(n *Node) bool { return !s.HasRunSince(n.Index, then) })
}
