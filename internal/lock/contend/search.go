package contend

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// A key with n permits is n locks. If it is the caller's turn, the key's gate chooses a free permit. An ordinary round
// then acquires that permit like any other lock, so safety does not depend on the choice. The gate may be wrong in both
// directions: it may lack the token of a holder, or keep a dead token (gate.go). In either case, a survey of all nodes
// shows which permits are free.

// sampleSize is how many permits a gate is offered at first, so that taking a free permit costs the same however many
// permits the key has.
const sampleSize = 16

// search holds the state of one attempt for a key with several permits. Only the goroutine of the call uses it.
type search struct {
	check gateCheck

	// via is the route of the next round.
	via Route

	// candidates holds the permits that may be free, in the order in which they are offered to the gate. A round offers
	// either the first sampleSize candidates or all candidates. The field is nil until the search needs the list, for
	// example while the first round offers a random sample.
	candidates []int

	surveyed bool
}

// begin prepares the first round. The search goes on until it wins a permit, or none is left that the caller could get.
func (s *search) begin() {
	nodes := s.check.advisers.Nodes
	if s.via.Way == lease.Direct {
		s.via.Way = lease.GateFirst
		s.via.Gate = nodes.ConnectedGate(s.check.keys[0], nodes.Now())
	}
	switch {
	case s.via.Way == lease.OnItsTurn:
		// The gate has named the permit.
	case s.check.permits > sampleSize && !s.via.offersAll:
		s.via.Permits = withFirst(s.sample(), s.via.Permits)
	default:
		s.offer(s.all())
	}
}

// all returns all permits of the key in random order, except that the route's first permit, if any, comes first.
func (s *search) all() []int { return withFirst(s.check.shuffled(), s.via.Permits) }

// sample draws sampleSize different permits with Floyd's algorithm, whose cost does not depend on how many permits the
// key has.
func (s *search) sample() []int {
	c := &s.check
	permits := make([]int, 0, sampleSize)
	for largest := c.permits - sampleSize; largest < c.permits; largest++ {
		permit := c.advisers.Nodes.Chance.IntN(c.owner, largest+1)
		if slices.Contains(permits, permit) {
			permit = largest
		}
		permits = append(permits, permit)
	}
	return permits
}

// withFirst moves first[0] to the front of permits, and returns permits. If permits does not contain first[0], the
// permit at the front is overwritten. If first is empty, nothing changes.
func withFirst(permits, first []int) []int {
	if len(first) > 0 {
		if i := slices.Index(permits, first[0]); i > 0 {
			permits[i] = permits[0]
		}
		permits[0] = first[0]
	}
	return permits
}

// offer makes permits the candidates, and lets the gate choose among them in the next round. Unless offersAll is set,
// the gate is offered only the first sampleSize candidates.
func (s *search) offer(permits []int) {
	s.candidates = permits
	s.via.Permits = permits
	if !s.via.offersAll {
		s.via.Permits = permits[:min(len(permits), sampleSize)]
	}
}

// next decides how the search goes on after a failed round. It either prepares another round and returns nil, or
// returns the failure that ends the search. The results of afterRefusal and afterSurvey mean the same.
func (s *search) next(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	switch {
	case f.Cause != nil, s.check.isOver():
		return f
	case s.via.Way == lease.OnItsTurn: // the caller goes back to waiting, and tries again from there
		return f
	case f.Gate == nil: // the failure comes from a later round of the lease, which does not involve the gate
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

// gateRefused reports whether the gate was asked first, and has refused every permit that it was offered.
func (s *search) gateRefused(f *lease.Failure) bool {
	return s.via.Way.AsksGateFirst() && f.RefusedAtGate()
}

// gateFailed reports whether the gate was asked first, and has neither chosen a permit nor refused.
func (s *search) gateFailed(f *lease.Failure) bool {
	return s.via.Way.AsksGateFirst() && !f.RefusedAtGate() && f.Reasons[s.via.Gate] != nil
}

// afterRefusal continues the search after the gate has refused. If the gate was offered only a sample, the next round
// may offer all candidates. Otherwise a survey may check the refusal.
func (s *search) afterRefusal(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	if s.candidates == nil {
		s.candidates = s.all()
	}
	if len(s.via.Permits) < len(s.candidates) {
		// If other waiters are in the list, the sample was enough, because a free permit would have gone to them.
		if f.Gate.Place.Alone || s.surveyed || s.via.doubtsGate(f) {
			s.via.Permits = s.candidates
			return nil
		}
		return f
	}
	if s.check.advisers.Nodes.Len() == 1 || !s.via.doubtsGate(f) {
		return f
	}
	return s.afterSurvey(ctx, f)
}

// passToVoter handles a gate whose vote is withheld: it makes the next node that can vote the gate of this search. It
// reports whether it has changed the gate.
func (s *search) passToVoter(f *lease.Failure) bool {
	nodes := s.check.advisers.Nodes
	if _, withheld := f.Reasons[s.via.Gate].(nodeset.WithheldError); !withheld {
		return false
	}
	now := nodes.Now()
	return s.changeGate(func(n *nodeset.Node) bool { return n.Answers(now) && nodes.CanVote(n.Index, s.check.asked) })
}

// changeGate lets another node choose the permit: the first node, in the key's order of gates, for which fits returns
// true. It reports whether it has found a node. The waiting list stays at the former gate.
func (s *search) changeGate(fits func(*nodeset.Node) bool) bool {
	nodes := s.check.advisers.Nodes
	other := func(n *nodeset.Node) bool { return n.Index != s.via.Gate && fits(n) }
	gate := nodes.GateAmong(s.check.keys[0], other)
	if !other(nodes.Node(gate)) {
		return false
	}
	s.via.Route = lease.Route{Way: lease.GateFirst, Gate: gate, Places: s.via.Places, Permits: s.via.Permits}
	return true
}

// afterSurvey asks all nodes which permits are free, and continues the search with the result. If some free permits are
// also free at the gate (open), the next round offers them to the gate. Otherwise the next round bypasses the gate, and
// asks for one free permit that the gate cannot grant (stuck), usually because it keeps a dead token.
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
	if s.gateRefused(f) { // then the permits that look open at the gate are reserved for other waiters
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

// stuckAfterRefusal is called when the gate has refused every permit. It returns the permits for which the caller
// should bypass the gate.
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

// surveyAsVotes returns a copy of f whose votes are replaced by the nodes' answers to the survey v, which has found no
// free permit.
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
