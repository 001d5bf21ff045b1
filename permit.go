package redlock

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/redlock-go/redlock/internal/wire"
)

// Permits lets up to n clients hold the key at a time. Each gets one of the permits 0 … n−1 for itself
// (Lock.Permit). A permit is a lock like any other, with its own token, TTL and fences. Permit 0 is the
// key itself, so Permits(1) is the default. n is at most 1,000, divided by the number of keys. A lock
// with several keys has the same permit of each, and its caller is woken by releases of one of them only.
//
// Callers may use different n, for example while a new limit is rolled out. Each takes only permits
// below its own n, so the largest n in use is the limit. A call without this option excludes only the
// holder of permit 0.
//
// A free permit costs two round trips, because one node chooses it before the others vote. If that node
// fails or has none, the next one is asked. So a refusal by TryAcquire takes a round trip for each node
// of a majority, and a silent node may add a node timeout until it counts as down. A released permit is
// normally kept for the first waiter that can use it, for at most 250 ms. That does not apply to callers
// with n = 1, or while the restart guard withholds the vote of the first node.
func Permits(n int) AcquireOption { return func(c *acquireConfig) { c.permits = n } }

// Permit returns the number of the permit that this lock holds, and 0 without Permits. No other holder
// of the key has this number at the same time, so it can serve as the number of a worker or shard.
func (k *Lock) Permit() int {
	if k.isZero() {
		return 0
	}
	_, permit := wire.SplitPermit(k.keys[0].(string))
	return permit
}

// askAny is ask for any permit of the request. A gate chooses one, and the round for it is that of any
// lock, so safety does not depend on the choice. The gate may be wrong both ways. If it lacks the token
// of a holder, the others refuse its choice, and it chooses again among the rest. If it keeps a dead
// token, the next node takes its role, until too few are left for a quorum.
func (l *Locker) askAny(ctx context.Context, q *request, via route) (*Lock, *QuorumError) {
	if q.permits == 1 {
		return l.ask(ctx, q, via)
	}
	s := search{nodeSet: &l.nodeSet, key: l.stored(q.keys)[0]}
	place, trustsGate := via.list, via.gate != noGate && !via.atOnce
	via.choice, via.atOnce = rand.Perm(q.permits), false
	if via.gate == noGate {
		via.gate = s.nextGate()
	}
	for len(via.choice) > 0 {
		k, failure := l.ask(ctx, q, via)
		switch {
		case failure == nil:
			if place != via.list { // only its own gate takes it off the list
				place.Leave()
			}
			return k, nil
		case failure.cause != nil:
			return nil, failure
		case failure.gate != nil && failure.Granted == 0:
			if s.gateFailed(via.gate, failure, trustsGate) {
				return nil, s.failure()
			}
			via.gate, via.list = s.nextGate(), nil
		case failure.class != ErrHeld && failure.Refused == 0:
			return nil, failure
		default:
			_, refused := wire.SplitPermit(failure.blocked)
			via.choice = slices.DeleteFunc(via.choice, func(permit int) bool { return permit == refused })
			s.lost = failure
		}
	}
	return nil, s.failure()
}

// search is what askAny has heard so far.
type search struct {
	*nodeSet
	key   string
	gates *QuorumError // the answers of the gates that gave no permit
	lost  *QuorumError // of the latest permit that a gate gave and the others refused
}

// nextGate returns a node that has not been the gate yet, if possible one that answers.
func (s *search) nextGate() int {
	now := s.clock()
	unasked := func(n *node) bool { return s.gates == nil || s.gates.Nodes[n.Index].Err == errUnasked }
	ready := func(n *node) bool { return unasked(n) && n.Answers(now) && n.Introduced() }
	if gate := s.gateAmong(s.key, ready); ready(s.nodes[gate]) {
		return gate
	}
	return s.gateAmong(s.key, unasked)
}

// gateFailed records that a gate gave no permit, and reports whether that ends the search. With trusted,
// one refusal does. So does a promise, because the next gate would take the permit from the waiter.
func (s *search) gateFailed(gate int, f *QuorumError, trusted bool) (over bool) {
	if s.gates == nil {
		s.gates = f.as(ErrNoQuorum)
		s.gates.Refused, s.gates.Failed = 0, 0
	}
	all := s.gates
	all.Nodes[gate] = f.Nodes[gate]
	if f.refusedAtGate() && !all.refusedAtGate() {
		f.gate.Since = all.gate.Since // only the first gate has the waiting list
		all.gate, all.blocked = f.gate, f.blocked
	}
	all.Refused, all.Failed = all.Refused+f.Refused, all.Failed+f.Failed
	spare := len(s.nodes) - s.quorum
	if all.Refused > spare || f.refusedAtGate() && (trusted || f.gate.Holder == wire.Promised) {
		all.class = ErrHeld
	}
	_, young := f.Nodes[gate].Err.(withheldError) // only the others can show that all have started together
	return all.class == ErrHeld || all.Failed > spare && !young || !all.has(errUnasked)
}

// failure prefers a lost round, because its permit may have been tied, or about to be free.
func (s *search) failure() *QuorumError {
	if s.lost != nil {
		return s.lost
	}
	return s.gates
}
