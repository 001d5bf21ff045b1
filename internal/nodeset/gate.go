package nodeset

import (
	"hash/fnv"
	"math"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// Gate returns the node that keeps the waiting list of a key: the first one in the key's order that answers.
// If Lockers disagree about it, waiting is slower but locks stay safe.
func (s *Set) Gate(key string, now clock.Instant) int {
	return s.GateAmong(key, func(n *Node) bool { return n.Answers(now) })
}

// ConnectedGate is Gate, but passes over nodes whose first contact is still under way, because such a node
// may hang, and that shows only at the end of the contact.
func (s *Set) ConnectedGate(key string, now clock.Instant) int {
	return s.GateAmong(key, func(n *Node) bool { return n.Answers(now) && n.Introduced() })
}

// TieGate returns the gate through which callers settle a tie: the voter with the largest run_id. The key's gate
// would not do, because it may have no vote, and Lockers that name the nodes differently disagree about it.
func (s *Set) TieGate(key string, r guard.Request, now clock.Instant) int {
	gate, largest := s.ConnectedGate(key, now), ""
	for i, n := range s.nodes {
		if id := n.Identity().RunID(); id > largest && n.Answers(now) && s.CanVote(i, r) {
			gate, largest = i, id
		}
	}
	return gate
}

// GateAmong returns the first node in the key's order that fits, or 0 if none does. The order comes from
// rendezvous hashing of key and address, so all Lockers find the same one without asking, and a node that
// is down moves only its own keys. It must never change between versions.
func (s *Set) GateAmong(key string, fits func(*Node) bool) int {
	h := hashOf(wire.KeyOf(key))
	for below := uint64(math.MaxUint64); ; {
		var best *Node
		var bestScore uint64
		for _, n := range s.nodes {
			score := mix(h ^ n.hash)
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

// mix spreads every bit over all: the finalizer of SplitMix64.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
