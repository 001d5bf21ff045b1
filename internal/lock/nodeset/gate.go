package nodeset

import (
	"hash/fnv"
	"math"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// Gate returns the node that keeps the waiting list of a key: the first working node in the key's order. If Lockers disagree about
// the gate, they lose wake-ups, but locks stay safe. For example, a node at maxclients or with a new password keeps its
// connections but refuses or delays new ones. A Locker that is connected then keeps that gate, while a Locker that starts later
// picks the next.
//
// A node that is about to evict is not a gate. It may be too full to list a waiter, and it gets no acquire that would show that.
func (s *Set) Gate(key string, now clock.Instant) int {
	return s.GateAmong(key, func(n *Node) bool { return n.Answers(now) && !n.IsAboutToEvict(key) })
}

// ConnectedGate is like Gate, but skips a node while the first attempt to connect to it is under way, because until that
// attempt ends, a hung node looks like a working one.
func (s *Set) ConnectedGate(key string, now clock.Instant) int {
	return s.GateAmong(key, func(n *Node) bool { return n.Answers(now) && !n.IsAboutToEvict(key) && n.Introduced() })
}

// TieGate returns the gate through which callers settle a tie: the voter with the largest run_id. The key's usual gate
// is not suitable, because it may have no vote, and because Lockers that name or mark the nodes differently choose
// different gates.
func (s *Set) TieGate(key string, r guard.Request, now clock.Instant) int {
	gate, largest := s.ConnectedGate(key, now), ""
	for i, n := range s.nodes {
		if id := n.Identity().RunID(); id > largest && n.Answers(now) && s.CanVote(i, r) {
			gate, largest = i, id
		}
	}
	return gate
}

// GateAmong returns the first node in the key's order for which fits returns true, or node 0 if no node fits. The order
// comes from rendezvous hashing of key and address, so all Lockers compute the same order without communicating, and
// when a node goes down, only that node's keys move to another gate. Marked nodes ([Node.LastGate]) follow all others.
// The order must never change between versions.
func (s *Set) GateAmong(key string, fits func(*Node) bool) int {
	h := hashOf(wire.KeyOf(key))
	for below := uint64(math.MaxUint64); ; {
		var best *Node
		var bestScore uint64
		for _, n := range s.nodes {
			score := mix(h^n.hash) >> 1
			if !n.LastGate {
				score |= 1 << 63
			}
			isBetter := best == nil || score > bestScore
			if score < below && isBetter {
				best, bestScore = n, score
			}
		}
		switch {
		case best == nil:
			return 0
		case fits(best):
			return best.Index
		}
		below = bestScore
	}
}

func hashOf(s string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(s))
	return h.Sum64()
}

// mix makes every bit of the result depend on every bit of h. It is the finalizer of SplitMix64.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
