package redlock

import (
	"hash/fnv"
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// noGate is the gate of a round without a waiting list.
const noGate = waiting.NoGate

// gate returns the node with the waiting list of a key. Rendezvous hashing of key and address
// chooses it, so all lockers find the same node without asking. If a node is down, only its own
// keys move. If lockers disagree, waiting is slower but locks stay safe.
func (p *panel) gate(key any, now clock.Instant) int { return p.gateAmong(key, now, false) }

// gateAmong is gate. With met, it passes over nodes whose first contact is still under way, because
// such a node may hang, and that shows only at the end of the contact.
func (p *panel) gateAmong(key any, now clock.Instant, met bool) int {
	h := hashOf(key.(string))
	for below := uint64(math.MaxUint64); ; {
		best, bestScore := noGate, uint64(0)
		for i, n := range p.nodes {
			if score := mix(h ^ n.hash); score < below && (best == noGate || score > bestScore) {
				best, bestScore = i, score
			}
		}
		switch {
		case best == noGate: // all are down: the attempt will say so
			return 0
		case p.nodes[best].Answers(now) && (!met || p.nodes[best].isIntroduced()):
			return best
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

// entry is the way of an attempt through the gate. The attempt asks the gate first, and the other
// nodes only if the gate does not refuse. So one of many waiters takes the key, and each other
// waiter costs one command. Only the waiter woken by a release asks all nodes at once. The gate has
// one vote, like every node.
type entry struct {
	list  *waiting.Line
	at    wire.Listing
	args  []any
	woken bool

	withheld error // the gate has no vote, and only keeps the list; set when the call is sent

	// Guarded by claim.mu until the round is decided.
	answered bool
	answer   answer        // of the gate
	passed   clock.Instant // when the others were asked
}

// hear records the gate's answer. The caller holds claim.mu.
func (e *entry) hear(a answer, now clock.Instant) {
	if e != nil {
		e.answered, e.answer, e.passed = true, a, now
	}
}

// atGate goes on after the gate's answer. If the gate refused, the attempt is lost. If it granted or
// failed, the attempt asks the other nodes. For a release, parting gets the answer. The caller holds
// claim.mu and runs the result after unlocking.
func (r *round) atGate(a answer) func() {
	switch {
	case r.parting != nil:
		return r.parting.freed(a)
	case r.entry == nil || r.entry.woken || r.verdict != pending:
		return nothing
	case a.vote == refused:
		return r.decide(lost, nil)
	}
	return r.launchAll
}

// awaitsGate reports whether the gate has not answered. Its answer tells a waiter when to try again.
// The caller holds claim.mu.
func (r *round) awaitsGate() bool { return r.entry != nil && r.calls[r.gate].vote == unheard }

func (e *entry) wasRefused() bool { return e != nil && e.answered && e.answer.vote == refused }

// extension returns the rest of a timeout counted from the moment when the other nodes were asked.
func (e *entry) extension(timeout time.Duration, now clock.Instant) time.Duration {
	if e == nil || !e.answered || e.woken {
		return 0
	}
	return timeout - now.Since(e.passed)
}

// keepPlace records when this process entered the list at the gate.
func (e *entry) keepPlace() {
	if e != nil && e.list != nil && e.answered {
		e.list.Entered(e.answer.since)
	}
}

// parting is the additional work of a release at the gate. If channel is not "", the release takes
// this process off the waiting list. freed gets the gate's answer, as settle gets the verdict.
type parting struct {
	channel string
	freed   func(answer) func()
}

func (p *parting) leaves() string {
	if p == nil {
		return ""
	}
	return p.channel
}

// wakeNext wakes the next waiter in the lists of keys freed together. If the lock had places in the
// lines, heed is not nil. Then this process leaves the lists, and heed is told for each key whether
// somebody was woken. Without such places, a caller of this process may be the one to wake.
func (l *Locker) wakeNext(keys []any, heed func(key string, woke bool)) {
	for _, key := range keys {
		name, now := key.(string), l.clock()
		gate := l.gate(name, now)
		if heed == nil {
			l.nodes[gate].WakeNext(name, l.channel)
			continue
		}
		refused := false
		l.lines.Depart(name, gate, func() {
			parting := wire.Release{Key: name, Token: l.channel, Listed: true, Channel: l.channel}
			args := wire.ReleaseArgs(nil, releaseScript, []wire.Release{parting})
			refused = l.nodes[gate].Ask(args, now, func(reply wire.Value, _ error) {
				part, _ := wire.ReplyToRelease(reply, 0, 1)
				heed(name, wire.ReadRelease(part).Woke)
			}) != nil
		})
		if refused {
			heed(name, false)
		}
	}
}

// A released lock keeps its places in the lines for a moment. Otherwise the next caller of this
// process could reach the gate before the waiter woken in another process.

// freedAtGate records whether the gate of a key woke somebody. When all gates have answered, it
// gives up the places. If a waiter was woken, its attempt is on its way to the gate. So the next
// caller of this process then starts one round trip later: that of the waiter, which may be as far
// from the gate as we are from our furthest node. The caller holds k.mu and runs the result after
// unlocking.
func (k *Lock) freedAtGate(key string, woke bool, released clock.Instant) func() {
	if woke {
		k.woke = true
		for _, ln := range k.places {
			if ln.Key == key {
				ln.Crowd()
			}
		}
	}
	k.unanswered--
	switch {
	case k.unanswered > 0:
		return nothing
	case k.woke && len(k.places) > 0:
		rest := k.clock().Since(released)
		for _, n := range k.nodes {
			rest = max(rest, n.RoundTrip()*5/4)
		}
		return func() { time.AfterFunc(rest, k.leaveLines) }
	default:
		return k.standUp()
	}
}

// heedGates returns the function for the answers of the gates of several keys. It is nil if the
// lock has no places. The caller holds k.mu.
func (k *Lock) heedGates(released clock.Instant) func(key string, woke bool) {
	if len(k.places) == 0 {
		return nil
	}
	return func(key string, woke bool) {
		k.mu.Lock()
		then := k.freedAtGate(key, woke, released)
		k.mu.Unlock()
		then()
	}
}

// standUp gives up the places in the lines, once. The caller holds k.mu and runs the result after
// unlocking.
func (k *Lock) standUp() func() {
	places := k.places
	k.places = nil
	if len(places) == 0 {
		return nothing
	}
	return func() { k.locker.lines.Pass(places) }
}

// standUpAfter gives up the places when the node timeout of the release is over, at the latest. A
// gate that is still silent then is no longer the gate. During the first contact with a gate the
// limit is shorter: as much time again as the quorum took.
func (k *Lock) standUpAfter(took, timeout time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.places) == 0 {
		return
	}
	limit := timeout - took
	for _, ln := range k.places {
		if !k.nodes[k.gate(ln.Key, k.clock())].isIntroduced() {
			limit = min(limit, took)
		}
	}
	time.AfterFunc(limit, k.leaveLines)
}

func (k *Lock) leaveLines() {
	k.mu.Lock()
	then := k.standUp()
	k.mu.Unlock()
	then()
}
