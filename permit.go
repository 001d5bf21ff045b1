package redlock

import (
	"context"
	"math/rand/v2"
	"slices"

	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/nodeset"
	"github.com/redlock-go/redlock/internal/round"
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
	return k.lease.Permit()
}

// takePermit takes any permit of the request. A gate chooses one, and the round for it is that of any
// lock, so safety does not depend on the choice. The gate may be wrong both ways. If it lacks the token
// of a holder, the others refuse its choice, and it chooses again among the rest. If it keeps a dead
// token, the next node takes its role, until too few are left for a quorum.
func (l *Locker) takePermit(ctx context.Context, q *request, via lease.Route) (*Lock, *lease.Failure) {
	s := permitSearch{nodes: l.nodes, key: l.leases.StoredKeys(q.keys)[0]}
	place := via.List
	trustsGate := via.Gate != lease.NoGate && !via.AtOnce
	via.Permits = rand.Perm(q.permits)
	via.AtOnce = false
	if via.Gate == lease.NoGate {
		via.Gate = s.nextGate()
	}
	for len(via.Permits) > 0 {
		k, failure := l.runRounds(ctx, q, via)
		switch {
		case failure == nil:
			if place != via.List { // only its own gate takes it off the list
				place.Leave()
			}
			return k, nil
		case failure.Cause != nil:
			return nil, failure
		case failure.Gate != nil && failure.Tally.Granted == 0:
			if s.gateFailed(via.Gate, failure, trustsGate) {
				return nil, s.failure()
			}
			via.Gate, via.List = s.nextGate(), nil
		case !failure.Denied && failure.Tally.Refused == 0:
			return nil, failure
		default:
			_, refused := wire.SplitPermit(failure.Key)
			via.Permits = slices.DeleteFunc(via.Permits, func(permit int) bool { return permit == refused })
			s.lost = failure
		}
	}
	return nil, s.failure()
}

// permitSearch is what takePermit has heard so far.
type permitSearch struct {
	nodes *nodeset.Set
	key   string
	gates *lease.Failure // the answers of the gates that gave no permit
	lost  *lease.Failure // of the latest permit that a gate gave and the others refused
}

// nextGate returns a node that has not been the gate yet, if possible one that answers.
func (s *permitSearch) nextGate() int {
	now := s.nodes.Now()
	unasked := func(n *nodeset.Node) bool { return s.gates == nil || s.gates.Reasons[n.Index] == round.ErrNotAsked }
	ready := func(n *nodeset.Node) bool { return unasked(n) && n.Answers(now) && n.Introduced() }
	if gate := s.nodes.GateAmong(s.key, ready); ready(s.nodes.Node(gate)) {
		return gate
	}
	return s.nodes.GateAmong(s.key, unasked)
}

// gateFailed records that a gate gave no permit, and reports whether that ends the search. With trusted,
// one refusal does. So does a promise, because the next gate would take the permit from the waiter.
func (s *permitSearch) gateFailed(gate int, f *lease.Failure, trusted bool) (over bool) {
	if s.gates == nil {
		first := *f
		first.Denied = false
		first.Tally.Refused, first.Tally.Failed = 0, 0
		s.gates = &first
	}
	all := s.gates
	all.Reasons[gate] = f.Reasons[gate]
	if f.RefusedAtGate() && !all.RefusedAtGate() {
		f.Gate.Since = all.Gate.Since // only the first gate has the waiting list
		all.Gate, all.Key = f.Gate, f.Key
	}
	all.Tally.Refused += f.Tally.Refused
	all.Tally.Failed += f.Tally.Failed
	if all.Tally.Blocked() || f.RefusedAtGate() && (trusted || f.Gate.Holder == wire.Promised) {
		all.Denied = true
	}
	_, young := f.Reasons[gate].(nodeset.WithheldError) // only the others can show that all have started together
	tooManyFailed := all.Tally.Failed > s.nodes.Len()-s.nodes.Quorum && !young
	return all.Denied || tooManyFailed || !all.Has(round.ErrNotAsked)
}

// failure prefers a lost round, because its permit may have been tied, or about to be free.
func (s *permitSearch) failure() *lease.Failure {
	if s.lost != nil {
		return s.lost
	}
	return s.gates
}
