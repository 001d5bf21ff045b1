package redlock

import (
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chance"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
	"github.com/redlock-go/redlock/internal/wire"
)

// A key has n permits, and a plain lock is the case n = 1. The key's gate chooses a free permit if it is the
// caller's turn, and the round for that permit is that of any lock, so safety does not depend on the choice. The
// gate may be wrong both ways: it may lack the token of a holder, or keep that of a dead one. Then a survey of all
// nodes shows which permits are really free.

const (
	sampleSize     = 16 // permits that a gate is offered first, so that a free one costs the same for any n
	searchTimeouts = 3  // node timeouts after which a search begins no further step
)

// approach is how the caller of an attempt goes about it.
type approach struct {
	via      lease.Route // its Permits are nil, or the one to ask for first
	offerAll bool        // offer the gate all permits at once

	// persists tells whether to go on after the gate's refusal: with all permits, and then with a survey.
	persists func(refusal *lease.Failure) bool

	end clock.Instant // ends the search early; zero for no such limit
}

func always(*lease.Failure) bool { return true }

// search is one attempt through a gate. It does not keep the request, or that of every call would be allocated.
type search struct {
	locker  *Locker
	chance  chance.Source
	owner   string
	permits int
	asked   guard.Request
	approach
	keys       []string // as stored
	candidates []int    // the permits that may be free, in the order of the offer; nil after a first sample
	refused    []int    // by the other nodes, after the gate had chosen them
	surveyed   bool
	by         nodeset.Deadline
}

// search makes rounds until one is won, or no permit is left that the caller could get.
func (l *Locker) search(ctx context.Context, q *request, a approach) (*Lock, *lease.Failure) {
	now, limit := l.nodes.Now(), searchTimeouts*l.nodes.TimeoutFor(q.ttl)
	if a.end != (clock.Instant{}) {
		limit = min(limit, a.end.Left(now))
	}
	s := search{
		locker: l, chance: l.nodes.Chance, owner: q.owner, permits: q.permits, asked: q.forGuard(), approach: a,
		keys: l.leases.StoredKeys(q.keys), by: l.nodes.Deadline(now, limit),
	}
	if s.via.Gate == lease.NoGate {
		s.via.Gate = l.nodes.ConnectedGate(s.keys[0], now)
	}
	switch {
	case q.permits == 1:
		s.via.Permits = nil
	case s.via.AtOnce:
	case q.permits > sampleSize && !s.offerAll:
		s.via.Permits = withFirst(s.sample(), s.via.Permits)
	default:
		s.offer(s.all())
	}
	for {
		k, failure := l.runRounds(ctx, q, s.via)
		if failure == nil || failure.Cause != nil || !s.next(ctx, failure) {
			return k, failure
		}
	}
}

// all returns all permits in random order, but the one that the route has first stays in front.
func (s *search) all() []int { return withFirst(s.shuffled(), s.via.Permits) }

func (s *search) shuffled() []int { return s.chance.Perm(s.owner, s.permits) }

// sample draws sampleSize different permits by Floyd's algorithm, whose cost does not depend on their number.
func (s *search) sample() []int {
	permits := make([]int, 0, sampleSize)
	for largest := s.permits - sampleSize; largest < s.permits; largest++ {
		permit := s.chance.IntN(s.owner, largest+1)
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
	s.candidates, s.via.Permits, s.via.AtOnce = permits, permits, false
	if !s.offerAll {
		s.via.Permits = permits[:min(len(permits), sampleSize)]
	}
}

// next prepares the round after a failed one, and reports whether there should be one.
func (s *search) next(ctx context.Context, f *lease.Failure) bool {
	switch {
	case s.isOver() || s.via.AtOnce && !s.surveyed: // a woken caller tries again as a waiter
		return false
	case f.RefusedAtGate() && !s.via.AtOnce:
		return s.afterRefusal(ctx, f)
	case s.permits == 1:
		return false
	case f.Gate == nil: // a later round of the lease has failed
		return false
	case s.gateFailed(f):
		return s.passToVoter(f) || s.survey(ctx, f)
	case f.Tally.Refused > 0:
		_, permit := wire.SplitPermit(f.Key)
		s.refused = append(s.refused, permit)
		return s.survey(ctx, f)
	}
	return false
}

// gateFailed reports whether the gate has neither chosen a permit nor refused.
func (s *search) gateFailed(f *lease.Failure) bool {
	return !s.via.AtOnce && !f.RefusedAtGate() && f.Reasons[s.via.Gate] != nil
}

func (s *search) isOver() bool { return s.locker.nodes.Left(s.by) <= 0 }

// afterRefusal follows the gate's refusal of all that it was offered. If others are in its list, a sample is
// enough, because a free permit would have gone to them.
func (s *search) afterRefusal(ctx context.Context, f *lease.Failure) bool {
	if s.candidates == nil && s.permits > 1 {
		s.candidates = s.all()
	}
	if len(s.via.Permits) < len(s.candidates) {
		s.via.Permits = s.candidates
		return f.Gate.Place.Alone || s.surveyed || s.persists(f)
	}
	if s.locker.nodes.Len() == 1 || s.permits == 1 && f.Gate.Holder == wire.Promised {
		return false
	}
	return s.persists(f) && s.survey(ctx, f)
}

// passToVoter gives the role of a gate without a vote to the next node that has one.
func (s *search) passToVoter(f *lease.Failure) bool {
	nodes, now := s.locker.nodes, s.locker.nodes.Now()
	if _, withheld := f.Reasons[s.via.Gate].(nodeset.WithheldError); !withheld {
		return false
	}
	return s.changeGate(func(n *nodeset.Node) bool { return n.Answers(now) && nodes.CanVote(n.Index, s.asked) })
}

// changeGate makes the first other node that fits choose the permit, and reports whether there is one. The waiting
// list stays where it is.
func (s *search) changeGate(fits func(*nodeset.Node) bool) bool {
	nodes := s.locker.nodes
	other := func(n *nodeset.Node) bool { return n.Index != s.via.Gate && fits(n) }
	gate := nodes.GateAmong(s.keys[0], other)
	if !other(nodes.Node(gate)) {
		return false
	}
	s.via = lease.Route{Gate: gate, Places: s.via.Places, Permits: s.via.Permits}
	return true
}

// survey asks all nodes which permits are free, and prepares a round for those. If there are none, it makes f say
// what the nodes have told.
func (s *search) survey(ctx context.Context, f *lease.Failure) bool {
	gate := s.via.Gate
	gateFailed := s.gateFailed(f)
	if gateFailed {
		gate = lease.NoGate
	}
	v := s.findVacancies(ctx, gate, f)
	if v == nil {
		return false
	}
	first := !s.surveyed
	s.surveyed, s.via.Yielded = true, false
	if gateFailed {
		s.changeGate(v.HasVoted)
	}
	open, stuck := v.At(s.via.Gate)
	if f.RefusedAtGate() && !s.via.AtOnce {
		open = nil // it has promised them to other waiters
		if len(stuck) > 0 && s.via.List != nil && !s.isOver() {
			stuck = s.confirmStuck(ctx, v, f)
		}
		// Only an acquire shows that a node accepts them again, and a standby would never send it one.
		if len(stuck) == 0 && first && f.Gate.Holder != wire.Promised && s.mayHaveRecovered(v) {
			_, held := wire.SplitPermit(f.Key)
			stuck = []int{held}
		}
	}
	switch {
	case len(open) > 0:
		s.offer(open)
	case len(stuck) > 0:
		s.via.AtOnce = true
		if s.permits > 1 {
			s.via.Permits = stuck[:1]
		}
	default:
		if s.permits > 1 && f.Tally.Granted == 0 {
			explain(f, v)
		}
		return false
	}
	return f.Cause == nil && !s.isOver()
}

// mayHaveRecovered reports whether a node that has refused all acquires has answered the survey of a waiter.
func (s *search) mayHaveRecovered(v *nodeset.Vacancies) bool {
	return s.via.List != nil && slices.ContainsFunc(s.locker.nodes.All(), func(n *nodeset.Node) bool {
		return v.HasVoted(n) && n.Stats().Refusing != nil
	})
}

// confirmStuck returns the permits that a second survey finds behind the same token at the gate. The others were in
// the middle of a hand-over, and a waiter that passed the gate would overtake the one whose turn it is.
func (s *search) confirmStuck(ctx context.Context, first *nodeset.Vacancies, f *lease.Failure) []int {
	gate := s.via.Gate
	if !s.outwaitHandOver(ctx, f) {
		return nil
	}
	second := s.findVacancies(ctx, gate, f)
	if second == nil {
		return nil
	}
	_, stuck := second.At(gate)
	return slices.DeleteFunc(stuck, func(permit int) bool {
		return !slices.Equal(first.HoldersOf(gate, permit), second.HoldersOf(gate, permit))
	})
}

// outwaitHandOver pauses for as long as a distant waiter may take from the gate to the other nodes. It returns false
// if the caller should not go on: a token at the gate expires sooner, or the caller is woken or cancelled.
func (s *search) outwaitHandOver(ctx context.Context, f *lease.Failure) bool {
	nodes := s.locker.nodes
	pause := min(s.locker.lingerFor(s.asked.TTL)/2, nodes.Left(s.by))
	if f.Gate.Holder != wire.Promised && f.Gate.Timed && f.Gate.Left < pause {
		return false
	}
	select {
	case <-time.After(pause):
		return true
	case <-s.via.List.Signal():
	case <-ctx.Done():
	case <-nodes.Context().Done():
	}
	f.Cause = nodes.Err(ctx)
	return false
}

// findVacancies surveys the permits that have not been refused, in random order. If ctx or Close ends the wait, it
// returns nil and gives f the cause.
func (s *search) findVacancies(ctx context.Context, gate int, f *lease.Failure) *nodeset.Vacancies {
	permits := slices.DeleteFunc(s.shuffled(), func(permit int) bool { return slices.Contains(s.refused, permit) })
	if len(permits) == 0 {
		return nil
	}
	v, err := s.locker.nodes.FindVacancies(ctx, s.keys, permits, s.asked, gate)
	f.Cause = err
	return v
}

// explain replaces the votes in f by the answers to a survey that has found no permit.
func explain(f *lease.Failure, v *nodeset.Vacancies) {
	f.Tally.Refused, f.Tally.Failed = 0, 0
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
}
