package waiting

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// NoPermit stands for no particular permit.
const NoPermit = -1

// Notice tells the caller at a place to try again at the time Due. The zero Notice means that no notice is pending.
type Notice struct {
	Due    clock.Instant
	Permit int           // the permit to ask for first, or NoPermit
	Turn   bool          // whether the gate has reserved the permit for this place
	Ending bool          // whether the rest of the last holder's MinHold is so short that the caller may ask at once
	Yields clock.Instant // when another waiter's reservation of the permit ends; zero if there is no reservation
}

func (n Notice) IsZero() bool { return n == Notice{} }

// HasYielded reports whether the caller has waited out another waiter's reservation.
func (n Notice) HasYielded(now clock.Instant) bool {
	return n.Yields != clock.Instant{} && n.Yields.Over(now)
}

// Wake delivers a wake-up message from a gate to the place that the message names. If no caller there can use the turn,
// Wake passes the turn on to the next waiter in the gate's list.
func (s *Lines) Wake(gate int, message string) {
	w := wire.ReadWakeUp(s.cfg.Channel, message)
	key, permit := wire.SplitPermit(w.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.byEntry[w.Entry]
	if ln := s.byKey[lineID{Key: key, permits: 1}]; ln != nil && w.Entry == s.cfg.Channel {
		p = ln.places[0]
	}
	switch now := s.cfg.Now(); {
	case p != nil && p.state == held && p.permit == permit:
		// The gate thinks the permit is free, but this place's lock holds it on other nodes. So the turn is not passed on.
	case p == nil || !p.canUse(w, permit):
		s.cfg.Leave(w.Key, w.Entry, gate)
	case w.HeldFor > 0:
		n := Notice{Due: now.Add(w.HeldFor + expiryGrain), Permit: permit}
		// The key is free after HeldFor. This caller may have given up by then, so the line's poller must ask too.
		p.pollWithin(w.HeldFor+expiryGrain, now)
		if w.HeldFor <= s.cfg.RoundTrip(gate) {
			n.Due, n.Ending = now, true
		}
		p.post(n)
	case w.Second:
		// The key is reserved for the waiter ahead, so this caller asks when the reservation ends. Yields, which would let it
		// jump the waiting list, is not set: it is first by then, unless the other waiter has entered the list again.
		p.post(Notice{Due: now.Add(wire.ReservationTTL + expiryGrain), Permit: permit})
	default:
		p.permit = permit
		p.listed, p.expected, p.missed = false, false, clock.Instant{}
		p.post(Notice{Due: now, Permit: permit, Turn: true})
	}
}

// canUse reports whether a caller waits at the place and can use the wake-up w. A caller that already has a turn for
// one permit cannot use a turn for another permit. Lines.mu is held.
func (p *Place) canUse(w wire.WakeUp, permit int) bool {
	if p.state == vacant || p.state == held {
		return false
	}
	hasOtherTurn := p.notice.Turn && p.notice.Permit != permit
	return w.Second || w.HeldFor > 0 || !hasOtherTurn
}

// WakeFirst tells the first caller of a plain lock on key, if there is one, to try again.
func (s *Lines) WakeFirst(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if ln := s.byKey[lineID{Key: key, permits: 1}]; ln != nil && ln.places[0].state == active {
		ln.places[0].post(Notice{Due: s.cfg.Now(), Permit: NoPermit})
	}
}

// WakeAll tells the callers that poll the given gate to try again, because wake-ups and entries of the waiting lists
// may have been lost there.
func (s *Lines) WakeAll(gate int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.cfg.Now()
	for _, ln := range s.byKey {
		for _, p := range ln.places {
			if p.gate != gate || p.state == held {
				continue
			}
			ln.reenter = now
			if p.state != following {
				p.post(Notice{Due: now, Permit: NoPermit})
			}
		}
	}
}

// Yield tells the caller to try again when another waiter's reservation of the permit ends. left is the remaining TTL
// of the reservation.
func (p *Place) Yield(permit int, left time.Duration) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	until := p.lines.cfg.Now().Add(left)
	p.post(Notice{Due: until.Add(expiryGrain), Permit: permit, Yields: until})
}

// post gives the place a Notice. A place keeps only one Notice: a Notice with a turn wins, and otherwise the Notice
// that is due first. Lines.mu is held.
func (p *Place) post(n Notice) {
	isSooner := !p.notice.Turn && n.Due.Over(p.notice.Due)
	if p.notice.IsZero() || n.Turn || isSooner {
		p.notice = n
	}
	select {
	case p.signal <- struct{}{}:
	default:
	}
}

// Signal returns a channel that holds a value if a Notice has been posted to the place since the last TakeNotice.
func (p *Place) Signal() <-chan struct{} {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.signal == nil { // made on demand, because most callers never wait
		p.signal = make(chan struct{}, 1)
		if !p.notice.IsZero() {
			p.signal <- struct{}{}
		}
	}
	return p.signal
}

// Notice returns the pending Notice, if any.
func (p *Place) Notice() Notice {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	return p.notice
}

// TakeNotice removes and returns the pending Notice, and is called at the start of an attempt. It also takes a Notice
// that is not due yet, because the attempt does what the Notice asks for.
func (p *Place) TakeNotice() Notice {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	n := p.notice
	p.notice = Notice{}
	if p.state == following {
		p.state = active
	}
	select {
	case <-p.signal:
	default:
	}
	if n.IsZero() {
		n.Permit = NoPermit
	}
	return n
}
