package waiting

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Processes waiting for a key stand in a list on one node, the gate of the key. This file keeps the
// places of this process in such lists.

// Crowd notes that other processes wait for the key.
func (ln *line) Crowd() {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	ln.crowded = ln.lines.cfg.Now()
}

func (ln *line) isCrowded(now clock.Instant) bool {
	return now.Since(ln.crowded) < ln.lines.cfg.Backoff
}

// IsQueue reports whether the caller at the head should enter the list at once. It should if this process
// waits there already, or if others were waiting a moment ago.
func (p *Place) IsQueue(now clock.Instant) bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	return p.gate != NoGate || p.poller != nil || p.isCrowded(now)
}

// Enter notes that the place is about to enter the list at gate, and leaves the list of any other node. If the
// list may have lost the places that follow the poller, it returns those too, because they do not ask themselves.
func (p *Place) Enter(gate int) (caller wire.Waiter, others []wire.Waiter) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.gate != gate {
		p.leaveList()
		p.gate = gate
	}
	now := p.lines.cfg.Now()
	p.entering, p.expected = now, p.listed && !p.reenter.Over(now)
	p.listed = false
	if p.reenter.Over(now) {
		p.reenter = now.Add(wire.ListTTL)
		for _, f := range p.places {
			if f.state == following && f.gate == gate && !f.notice.Turn {
				others = append(others, wire.Waiter{Entry: f.Entry, Since: f.since})
				f.listed = true
			}
		}
	}
	return wire.Waiter{Entry: p.Entry, Since: p.since}, others
}

// Entered takes the gate's answer to Enter. permit is the one that the gate has granted, or NoPermit.
func (p *Place) Entered(at wire.Place, permit int) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	now := p.lines.cfg.Now()
	p.since, p.listed = at.Since, at.Listed
	if p.expected && at.Added && !p.mayHaveExpired(now) {
		p.missed = now
	}
	if permit != NoPermit {
		p.permit = permit
	}
	if at.Listed {
		p.reenter = clock.Earlier(p.reenter, now.Add(at.ListLeft+expiryGrain))
	}
	if p.poller == p && p.gatherFollowers() {
		p.reenter = now
		p.post(Notice{Due: now, Permit: NoPermit})
	}
}

// mayHaveExpired reports whether the list may have expired before the latest attempt reached it. reenter is late by
// expiryGrain, and by the way back of the answer that it was computed from. Lines.mu is held.
func (p *Place) mayHaveExpired(now clock.Instant) bool {
	roundTrip := now.Since(p.entering)
	return p.reenter.Left(now) <= expiryGrain+roundTrip
}

// gatherFollowers moves the followers that wait at another gate to that of the poller, behind it and in their
// order. It reports whether there were any; they are not in the list yet. Lines.mu is held.
func (p *Place) gatherFollowers() bool {
	var strays []*Place
	for _, f := range p.places {
		if f.state == following && f.gate != p.gate {
			strays = append(strays, f)
		}
	}
	slices.SortFunc(strays, byArrival)
	for i, f := range strays {
		f.leaveList()
		f.gate, f.since = p.gate, p.since+int64(i+1)
	}
	return len(strays) > 0
}

func byArrival(a, b *Place) int { return cmp.Compare(a.since, b.since) }

// IsListed reports whether the gate's latest answer has left the place in its list.
func (p *Place) IsListed() bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	return p.listed
}

// HasMissedTurn reports whether the place has lately been taken off the list without a wake-up. Then it should not
// rely on the next one, even if the subscription looks healthy.
func (p *Place) HasMissedTurn() bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	return p.lines.cfg.Now().Since(p.missed) < wire.ListTTL
}

// Release prepares a release of the key, sent through gate. It reports whether the release must
// take this process off the list there. The process leaves the list of any other node.
func (p *Place) Release(gate int) (listed bool) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.gate != gate {
		p.leaveList()
		return false
	}
	p.gate, p.listed, p.since = NoGate, false, 0
	return true
}

// leaveList leaves the present list, if any. Lines.mu is held, so the node's queue gets this before
// the next entry.
func (p *Place) leaveList() {
	gate := p.gate
	p.gate, p.listed, p.since = NoGate, false, 0
	p.decline(p.permit, gate)
}

// decline takes the place off the list at gate, and passes on its turn for a permit. Lines.mu is held.
func (p *Place) decline(permit, gate int) {
	if gate != NoGate {
		p.lines.cfg.Leave(wire.PermitName(p.Key, permit), p.Entry, gate)
	}
}

// Sighted notes the token that the poller has met at the gate. It returns how long it has been met there since the
// last lock of this process.
func (ln *line) Sighted(token string, now clock.Instant) time.Duration {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	if ln.permits > 1 {
		token = "" // a dead token may hide among holders that come and go
	}
	if ln.holder != token || ln.looked == (clock.Instant{}) {
		ln.holder, ln.seen, ln.looked = token, now, now
	}
	if ln.seen == (clock.Instant{}) {
		ln.seen = now
	}
	return now.Since(ln.seen)
}

// lookPeriod is how often the poller of a line asks the other nodes, while it meets the same token at the gate.
// The process of this token may have ended, and the key may be free on a quorum.
const lookPeriod = 2 * time.Second

// ShouldLook follows Sighted. It returns true once in every lookPeriod.
func (ln *line) ShouldLook(now clock.Instant) bool {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	if now.Since(ln.looked) < lookPeriod {
		return false
	}
	ln.looked = now
	return true
}
