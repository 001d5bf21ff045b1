package redlock

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// A key with n permits is n locks. The key's gate chooses a free permit if it is the caller's turn, and the round for
// that permit is that of any lock, so safety does not depend on the choice. The gate may be wrong both ways: it may
// lack the token of a holder, or keep a dead one (gate.go). Then a survey of all nodes shows which permits are free.

// sampleSize is how many permits a gate is offered first, so that a free one costs the same for any n.
const sampleSize = 16

// search is one attempt for a key with several permits. It belongs to the goroutine of the call.
type search struct {
	check gateCheck

	// via is the route of the next round.
	via route

	// candidates are the permits that may be free, in the order of the offer. Unless they are nil, as after a first
	// sample, the route offers the first ones or all.
	candidates []int

	surveyed bool
}

// searchPermit makes rounds until one is won, or no permit is left that the caller could get.
func (l *Locker) searchPermit(ctx context.Context, q *request, via route) (*Lock, *lease.Failure) {
	s := search{check: l.newGateCheck(q, via.checkBy), via: via}
	if via.Way == lease.Direct {
		s.via.Way = lease.GateFirst
		s.via.Gate = l.nodes.ConnectedGate(s.check.keys[0], l.nodes.Now())
	}
	switch {
	case via.Way == lease.OnItsTurn:
		// The gate has named the permit.
	case q.permits > sampleSize && !via.offersAll:
		s.via.Permits = withFirst(s.sample(), via.Permits)
	default:
		s.offer(s.all())
	}
	for {
		k, failure := l.runRounds(ctx, q, s.via.Route)
		if failure == nil || failure.Cause != nil {
			return k, failure
		}
		if final := s.next(ctx, failure); final != nil {
			return nil, final
		}
	}
}

// all returns all permits in random order, but the one that the route has first stays in front.
func (s *search) all() []int { return withFirst(s.check.shuffled(), s.via.Permits) }

// sample draws sampleSize different permits by Floyd's algorithm, whose cost does not depend on their number.
func (s *search) sample() []int {
	c := &s.check
	permits := make([]int, 0, sampleSize)
	for largest := c.permits - sampleSize; largest < c.permits; largest++ {
		permit := c.locker.nodes.Chance.IntN(c.owner, largest+1)
		if slices.Contains(permits, permit) {
			permit = largest
		}
		permits = append(permits, permit)
	}
	return permits
}

// withFirst moves the first permit of first, if any, to the front. If permits lacks it, it replaces the one there.
func withFirst(permits, first []int) []int {
	if len(first) > 0 {
		if i := slices.Index(permits, first[0]); i > 0 {
			permits[i] = permits[0]
		}
		permits[0] = first[0]
	}
	return permits
}

// offer lets the gate choose among these permits in the next round, or among a sample of them.
func (s *search) offer(permits []int) {
	s.candidates = permits
	s.via.Permits = permits
	if !s.via.offersAll {
		s.via.Permits = permits[:min(len(permits), sampleSize)]
	}
}

// next prepares the round after a failed one and returns nil, or returns the failure that ends the search. So do
// afterRefusal and afterSurvey.
func (s *search) next(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	switch {
	case s.check.isOver():
		return f
	case s.via.Way == lease.OnItsTurn: // it tries again as a waiter
		return f
	case f.Gate == nil: // a later round of the lease has failed
		return f
	case s.gateRefused(f):
		return s.afterRefusal(ctx, f)
	case s.gateFailed(f):
		if s.passToVoter(f) {
			return nil
		}
		return s.afterSurvey(ctx, f)
	case f.Tally.Refused > 0:
		_, permit := wire.SplitPermit(f.Key)
		s.check.refused = append(s.check.refused, permit)
		return s.afterSurvey(ctx, f)
	default:
		return f
	}
}

// gateRefused reports whether the gate was asked first, and has refused all that it was offered.
func (s *search) gateRefused(f *lease.Failure) bool {
	return s.via.Way.AsksGateFirst() && f.RefusedAtGate()
}

// gateFailed reports whether the gate was asked first, and has neither chosen a permit nor refused.
func (s *search) gateFailed(f *lease.Failure) bool {
	return s.via.Way.AsksGateFirst() && !f.RefusedAtGate() && f.Reasons[s.via.Gate] != nil
}

// afterRefusal goes on with the permits that the gate was not offered, or else with a survey.
func (s *search) afterRefusal(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	if s.candidates == nil {
		s.candidates = s.all()
	}
	if len(s.via.Permits) < len(s.candidates) {
		// If others are in the list, the sample was enough, because a free permit would have gone to them.
		if f.Gate.Place.Alone || s.surveyed || s.via.doubtsGate(f) {
			s.via.Permits = s.candidates
			return nil
		}
		return f
	}
	if s.check.locker.nodes.Len() == 1 || !s.via.doubtsGate(f) {
		return f
	}
	return s.afterSurvey(ctx, f)
}

// passToVoter gives the role of a gate without a vote to the next node that has one, and reports whether it did.
func (s *search) passToVoter(f *lease.Failure) bool {
	nodes := s.check.locker.nodes
	if _, withheld := f.Reasons[s.via.Gate].(nodeset.WithheldError); !withheld {
		return false
	}
	now := nodes.Now()
	return s.changeGate(func(n *nodeset.Node) bool { return n.Answers(now) && nodes.CanVote(n.Index, s.check.asked) })
}

// changeGate makes the first other node that fits choose the permit, and reports whether there is one. The waiting
// list stays where it is.
func (s *search) changeGate(fits func(*nodeset.Node) bool) bool {
	nodes := s.check.locker.nodes
	other := func(n *nodeset.Node) bool { return n.Index != s.via.Gate && fits(n) }
	gate := nodes.GateAmong(s.check.keys[0], other)
	if !other(nodes.Node(gate)) {
		return false
	}
	s.via.Route = lease.Route{Way: lease.GateFirst, Gate: gate, Places: s.via.Places, Permits: s.via.Permits}
	return true
}

// afterSurvey asks all nodes which permits are free. It goes on through the gate with those that are open there, or
// else past the gate with one that is stuck behind its token.
func (s *search) afterSurvey(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	gateFailed, awaited := s.gateFailed(f), s.via.Gate
	if gateFailed {
		awaited = lease.NoGate
	}
	v, err := s.check.survey(ctx, awaited)
	if v == nil {
		return f.WithCause(err)
	}
	if gateFailed {
		s.changeGate(v.HasVoted)
	}
	var open, stuck []int
	if s.gateRefused(f) { // so those that look open are reserved for other waiters
		stuck, err = s.stuckAfterRefusal(ctx, f, v)
	} else {
		open, stuck = v.At(s.via.Gate)
	}
	s.surveyed = true

	switch {
	case len(open) > 0:
		s.via.Way = lease.GateFirst
		s.offer(open)
	case len(stuck) > 0:
		s.via.Way = lease.PastGate
		s.via.Permits = stuck[:1]
	case f.Tally.Granted == 0:
		return surveyAsVotes(*f, v).WithCause(err)
	default:
		return f.WithCause(err)
	}
	if err != nil || s.check.isOver() {
		return f.WithCause(err)
	}
	return nil
}

// stuckAfterRefusal returns the permits for which the caller should pass a gate that has refused all.
func (s *search) stuckAfterRefusal(ctx context.Context, f *lease.Failure, v *nodeset.Vacancies) ([]int, error) {
	stuck, err := s.check.behindDeadTokens(ctx, s.via.Route, f, v)
	if len(stuck) > 0 {
		return stuck, nil
	}
	isWaitersFirstSurvey := s.via.List != nil && !s.surveyed
	if isWaitersFirstSurvey && f.Gate.Holder != wire.Reserved && s.check.mayHaveRecovered(v) {
		_, held := wire.SplitPermit(f.Key)
		return []int{held}, err
	}
	return nil, err
}

// surveyAsVotes returns a failure like f, whose votes are the answers to a survey that has found no permit.
func surveyAsVotes(f lease.Failure, v *nodeset.Vacancies) *lease.Failure {
	f.Tally.Refused, f.Tally.Failed = 0, 0
	f.Reasons = make([]error, len(f.Reasons))
	for i := range f.Reasons {
		switch err := v.Err(i); {
		case err != nil:
			f.Reasons[i] = err
			f.Tally.Failed++
		case v.IsPending(i):
			f.Reasons[i] = round.ErrNotHeard
		default:
			f.Reasons[i] = lease.ErrOtherToken
			f.Tally.Refused++
		}
	}
	f.Denied = f.Tally.Blocked()
	return &f
}
