package contend

import (
	"context"
	"slices"

	"github.com/redlock-go/redlock/internal/lock/guard"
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

// widerSample is how many permits a gate is offered next, if the key has many more. With nine in ten taken, the first sample fails
// in a fifth of all calls, and sending a thousand names each time would halve the throughput.
const widerSample = 128

// beginSearch prepares the first round of the search for a free permit, which ends when one is won or none is left to try.
func (t *Attempt) beginSearch() {
	nodes := t.advisers.Nodes
	if t.via.Way == lease.Direct {
		t.via.Way = lease.GateFirst
		t.via.Gate = nodes.ConnectedGate(t.keys[0], nodes.Now())
	}
	switch {
	case t.via.Way == lease.OnItsTurn:
		// The gate's wake-up has named the permit, which is already in t.via.Permits.
	case t.request.Permits > sampleSize && (!t.via.offersAll || t.via.followsOutage):
		t.via.Permits = withFirst(t.sample(), t.via.Permits)
	default:
		t.offer(t.all())
	}
}

// all returns all permits of the key in random order, except that the preferred permit, t.via.Permits[0], stays first if set.
func (t *Attempt) all() []int { return withFirst(t.shuffled(), t.via.Permits) }

// sample draws sampleSize different permits with Floyd's algorithm, whose cost is independent of the number of permits.
func (t *Attempt) sample() []int {
	permits := make([]int, 0, sampleSize)
	for largest := t.request.Permits - sampleSize; largest < t.request.Permits; largest++ {
		permit := t.advisers.Nodes.Chance.IntN(t.request.Owner, largest+1)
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

// offer makes permits the candidates, and lets the gate choose among them in the next round.
func (t *Attempt) offer(permits []int) {
	t.candidates = permits
	t.via.Permits = permits
	if !t.via.offersAll {
		t.via.Permits = permits[:min(len(permits), sampleSize)]
	}
}

// nextInSearch decides how the search for a free permit goes on after a failed round. Like afterRefusal and afterSurvey,
// it either prepares another round and returns nil, or returns the failure that ends the search.
func (t *Attempt) nextInSearch(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	switch {
	case f.Cause != nil, t.isOver():
		return f
	case t.via.Way == lease.OnItsTurn: // the caller was woken for one particular permit, so it waits again instead of trying others
		return f
	case f.Gate == nil: // a later step, such as storing the fence, has failed, so another permit would not help
		return f
	case t.gateRefused(f):
		return t.afterRefusal(ctx, f)
	case t.gateFailed(f):
		if t.passToVoter(f) {
			return nil
		}
		return t.afterSurvey(ctx, f)
	case f.Tally.Refused > 0:
		_, permit := wire.SplitPermit(f.Key)
		t.refused = append(t.refused, permit)
		return t.afterSurvey(ctx, f)
	default:
		return f
	}
}

// gateRefused reports whether the gate was asked first, and has refused every permit that it was offered.
func (t *Attempt) gateRefused(f *lease.Failure) bool {
	return t.via.Way.AsksGateFirst() && f.RefusedAtGate()
}

// gateFailed reports whether the gate was asked first, and has neither chosen a permit nor refused.
func (t *Attempt) gateFailed(f *lease.Failure) bool {
	return t.via.Way.AsksGateFirst() && !f.RefusedAtGate() && f.Reasons[t.via.Gate] != nil
}

// afterRefusal continues the search for a free permit after the gate has refused. If the gate was offered only some of the
// permits, the next round may offer more of them. Otherwise a survey may check whether the gate was right.
func (t *Attempt) afterRefusal(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	if t.candidates == nil {
		t.candidates = t.all()
	}
	if len(t.via.Permits) < len(t.candidates) {
		// Offering the remaining permits is usually pointless if others are waiting, because a free permit would go to them.
		if f.Gate.Place.Alone || t.via.offersAll || t.surveyed || t.via.doubtsGate(f) {
			t.via.Permits = t.widerOffer(f)
			return nil
		}
		return f
	}
	if t.advisers.Nodes.Len() == 1 || !t.via.doubtsGate(f) {
		return f
	}
	return t.afterSurvey(ctx, f)
}

// widerOffer returns the candidates for the round after f. It skips widerSample if f was so slow that no time would be left
// for the steps that may follow: to offer all, to survey the nodes, and to ask for a permit that the survey has found. A listed
// waiter skips it too, because it may need a pause and a second survey, and because its first round has changed the list.
func (t *Attempt) widerOffer(f *lease.Failure) []int {
	hasTime := t.via.List == nil && t.advisers.Nodes.Left(t.by) > 4*f.RoundTime
	if len(t.via.Permits) < widerSample && len(t.candidates) > 2*widerSample && hasTime {
		return t.candidates[:widerSample]
	}
	return t.candidates
}

// passToVoter checks whether the gate's vote was withheld, and if so lets the next node that can vote choose the permit.
// It reports whether it has changed the gate.
func (t *Attempt) passToVoter(f *lease.Failure) bool {
	nodes := t.advisers.Nodes
	if _, withheld := f.Reasons[t.via.Gate].(guard.WithheldError); !withheld {
		return false
	}
	now := nodes.Now()
	return t.changeGate(func(n *nodeset.Node) bool { return n.Answers(now) && nodes.CanVote(n.Index, t.request.Request) })
}

// changeGate lets another node choose the permit: the first node, in the key's order of gates, for which fits returns
// true. It reports whether it has found a node. The waiting list stays at the former gate.
func (t *Attempt) changeGate(fits func(*nodeset.Node) bool) bool {
	nodes := t.advisers.Nodes
	other := func(n *nodeset.Node) bool { return n.Index != t.via.Gate && fits(n) }
	gate := nodes.GateAmong(t.keys[0], other)
	if !other(nodes.Node(gate)) {
		return false
	}
	t.via.Route = lease.Route{Way: lease.GateFirst, Gate: gate, Places: t.via.Places, Permits: t.via.Permits}
	return true
}

// afterSurvey asks all nodes which permits are free, and continues the search with the result. If some free permits are
// also free at the gate (open), the next round offers them to the gate. Otherwise the next round bypasses the gate, and
// asks for one free permit that the gate cannot grant (stuck), usually because it keeps a dead token.
func (t *Attempt) afterSurvey(ctx context.Context, f *lease.Failure) (final *lease.Failure) {
	gateFailed := t.gateFailed(f)
	v, err := t.surveyAfter(ctx, f)
	if v == nil {
		return f.WithCause(err)
	}
	if gateFailed {
		t.failedGates = append(t.failedGates, t.via.Gate)
		t.changeGate(func(n *nodeset.Node) bool { return v.HasVoted(n) && !slices.Contains(t.failedGates, n.Index) })
	}
	var open, stuck []int
	// If the gate has refused, any permits that look free there are reserved for other waiters, so they are not offered again.
	if t.gateRefused(f) {
		stuck, err = t.stuckAfterRefusal(ctx, f, v)
	} else {
		open, stuck = v.At(t.via.Gate)
	}
	t.surveyed = true

	switch {
	case len(open) > 0 && slices.Contains(t.failedGates, t.via.Gate): // it answers surveys, but may refuse every write
		return f.WithCause(err)
	case len(open) > 0:
		t.via.Way = lease.GateFirst
		t.offer(open)
		if gateFailed && t.request.Permits > sampleSize {
			t.candidates = nil // the survey may have covered only a sample
		}
	case len(stuck) > 0:
		t.via.Way = lease.PastGate
		t.via.Permits = stuck[:1]
	case f.Tally.Granted == 0:
		return surveyAsVotes(*f, v).WithCause(err)
	default:
		return f.WithCause(err)
	}
	if err != nil || t.isOver() {
		return f.WithCause(err)
	}
	return nil
}

// surveyAfter surveys the permits after the failed round f. If the gate has failed, it asks about all of them only once a sample
// has shown that a quorum works and free permits are scarce. Otherwise each attempt in an outage would read every permit.
func (t *Attempt) surveyAfter(ctx context.Context, f *lease.Failure) (*nodeset.Vacancies, error) {
	if !t.gateFailed(f) {
		return t.survey(ctx, t.shuffled(), t.via.Gate)
	}
	if t.request.Permits > sampleSize {
		v, err := t.survey(ctx, t.sample(), lease.NoGate)
		if err != nil || v != nil && (v.AreMostlyFree() || !surveyAsVotes(*f, v).Denied) {
			return v, err
		}
	}
	return t.survey(ctx, t.shuffled(), lease.NoGate)
}

// stuckAfterRefusal returns the permits to try directly on all nodes, because survey v suggests that the gate refused wrongly.
func (t *Attempt) stuckAfterRefusal(ctx context.Context, f *lease.Failure, v *nodeset.Vacancies) ([]int, error) {
	stuck, err := t.behindDeadTokens(ctx, f, v)
	if len(stuck) > 0 {
		return stuck, nil
	}
	isWaitersFirstSurvey := t.via.List != nil && !t.surveyed
	if isWaitersFirstSurvey && f.Gate.Holder != wire.Reserved && t.mayHaveRecovered(v) {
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
		case v.IsBlockedByOutage(i):
			f.Reasons[i] = round.ErrNotAsked
		default:
			f.Reasons[i] = lease.ErrOtherToken
			f.Tally.Refused++
		}
	}
	f.Denied = f.Tally.Blocked()
	return &f
}
