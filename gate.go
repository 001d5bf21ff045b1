package redlock

import (
	"math"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// noGate is the gate of a round without a waiting list.
const noGate = waiting.NoGate

// gate returns the node with the waiting list of a key. Rendezvous hashing of key and address
// chooses it, so all lockers find the same node without asking. If a node is down, only its own
// keys move. If lockers disagree, waiting is slower but locks stay safe.
func (s *nodeSet) gate(key any, now clock.Instant) int {
	return s.gateAmong(key, func(n *node) bool { return n.Answers(now) })
}

// metGate is gate, but passes over nodes whose first contact is still under way, because such a node
// may hang, and that shows only at the end of the contact.
func (s *nodeSet) metGate(key any, now clock.Instant) int {
	return s.gateAmong(key, func(n *node) bool { return n.Answers(now) && n.Introduced() })
}

// tieGate returns the gate for a tie that the key's gate has not settled, because it has no vote or Lockers
// name the nodes differently. It is the voter with the largest run_id, which is the same for all of them.
func (s *nodeSet) tieGate(key string, lease guard.Lease, now clock.Instant) int {
	gate, largest := s.metGate(key, now), ""
	for i, n := range s.nodes {
		if id := s.guard.Identity(i).RunID(); id > largest && n.Answers(now) && s.votes(i, lease) {
			gate, largest = i, id
		}
	}
	return gate
}

// gateAmong returns the first node in the key's order that fits, or 0 if none does: the attempt will
// tell why.
func (s *nodeSet) gateAmong(key any, fits func(*node) bool) int {
	h := hashOf(wire.KeyOf(key.(string)))
	for below := uint64(math.MaxUint64); ; {
		best, bestScore := noGate, uint64(0)
		for i, n := range s.nodes {
			if score := mix(h ^ n.hash); score < below && (best == noGate || score > bestScore) {
				best, bestScore = i, score
			}
		}
		switch {
		case best == noGate:
			return 0
		case fits(s.nodes[best]):
			return best
		}
		below = bestScore
	}
}

// mix spreads every bit over all: the finalizer of SplitMix64.
func mix(h uint64) uint64 {
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}

// gateRequest is what an acquire asks the gate instead of the command for the other nodes. The gate
// has one vote like them, and also tells who holds the key and for how long.
type gateRequest struct {
	proposal string       // for the fence
	listing  wire.Listing // the place in the waiting list, if the caller waits
	withheld error        // the gate has no vote, and only keeps the list; set when the call is sent
	result   wire.Result  // guarded by token.mu until the round is closed
}

// handover keeps the places of a released lock in this process's lines until its gates have answered.
// Otherwise the next caller of this process could reach a gate before the waiter that was woken in
// another one.
type handover struct {
	*nodeSet
	released clock.Instant
	entry    string // what the release of a single key takes off the waiting list

	mu     sync.Mutex
	places []*waiting.Place // nil once they are passed on
	open   int              // gates that have not answered
	woke   bool
}

// leaves returns the entry to take off the waiting list, or "". h may be nil.
func (h *handover) leaves() string {
	if h == nil {
		return ""
	}
	return h.entry
}

// heard takes the answer of the gate of key i. If a waiter was woken, the places are kept for one more round
// trip: that of the waiter, which may be as far from the gate as we are from our furthest node.
func (h *handover) heard(i int, woke bool) {
	h.mu.Lock()
	if woke && h.places != nil {
		h.places[i].Crowd()
	}
	h.open, h.woke = h.open-1, h.woke || woke
	last, waits := h.open == 0, h.woke
	h.mu.Unlock()
	switch {
	case last && waits:
		trip := h.clock().Since(h.released)
		for _, n := range h.nodes {
			trip = max(trip, n.RoundTrip()*5/4)
		}
		time.AfterFunc(trip, h.pass)
	case last:
		h.pass()
	}
}

// passBy limits the wait for the gates, once a quorum has confirmed the release. A gate whose first
// contact is under way gets only as much time again as the quorum took.
func (h *handover) passBy(by deadline) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.places == nil {
		return
	}
	now, limit := h.clock(), h.left(by)
	for _, ln := range h.places {
		if !h.nodes[h.gate(ln.Key, now)].Introduced() {
			limit = min(limit, now.Since(h.released))
		}
	}
	time.AfterFunc(limit, h.pass)
}

// pass gives the places to the next callers, once.
func (h *handover) pass() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines.Pass(h.places)
	h.places = nil
}

// wakeNext wakes the next waiter of each of several keys that were freed together. With a handover this
// process also leaves their lists. Without one, a caller of this process may be the one to wake.
func (s *nodeSet) wakeNext(keys []any, h *handover) {
	for i, key := range keys {
		name, now := key.(string), s.clock()
		gate := s.gate(name, now)
		if h == nil {
			s.nodes[gate].WakeNext(name, s.channel)
			continue
		}
		place := h.places[i] // they are passed on only after the last gate was asked
		place.Release(gate)
		leave := []wire.Release{{Key: name, Token: s.channel, Listed: true, Channel: place.Entry}}
		refused := s.nodes[gate].Ask(wire.ReleaseArgs(nil, releaseScript, leave), now, func(reply wire.Value, _ error) {
			part, _ := wire.ReplyToRelease(reply, 0, 1)
			h.heard(i, wire.ReadRelease(part).Woke)
		})
		if refused != nil {
			h.heard(i, false)
		}
	}
}
