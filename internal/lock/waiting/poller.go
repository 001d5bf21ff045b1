package waiting

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// A line has up to one caller in the waiting list for each permit, but only one of these callers, the poller, polls the
// gate. Each attempt of the poller makes the gate hand all free permits to the waiters in the list. So the other
// callers follow the poller: they sleep until they are woken, or until they become the poller themselves.

// Poll makes the place the poller of its line if the line has no poller, and reports whether the place is the poller.
func (p *Place) Poll() bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.poller == nil {
		p.poller = p
	}
	return p.poller == p
}

// PlanPoll returns how long a caller that polls should sleep before it asks the gate again. The result is delay, or
// less if the waiting list expires or the line's next poll is due before then.
func (p *Place) PlanPoll(delay time.Duration) time.Duration {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	now := p.lines.cfg.Now()
	if p.listed {
		delay = min(delay, max(clockGrain, p.reenter.Left(now)))
	}
	if p.poller != p {
		return delay
	}
	if left := p.nextPoll.Left(now); left > 0 {
		delay = min(delay, left)
	}
	p.nextPoll = now.Add(delay)
	return delay
}

// Follow leaves polling to the line's poller, and makes sure that the poller asks the gate within pollIn. If no other
// place is the poller, Follow returns false, and the caller should poll immediately.
func (p *Place) Follow(pollIn time.Duration) bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.poller == nil || p.poller == p {
		return false
	}
	p.state = following
	now := p.lines.cfg.Now()
	if !p.listed { // the poller's next attempt adds this place to the gate's waiting list, so that attempt must come soon
		p.reenter = now
		pollIn = min(pollIn, p.lines.cfg.Backoff)
	}
	p.pollWithin(pollIn, now)
	return true
}

// pollWithin makes the line's poller, or its successor, ask the gate within d. Lines.mu is held.
func (ln *line) pollWithin(d time.Duration, now clock.Instant) {
	if ln.poller != nil && d < ln.nextPoll.Left(now) {
		ln.nextPoll = now.Add(d)
		ln.poller.post(Notice{Due: ln.nextPoll, Permit: NoPermit})
	}
}

// resign does nothing unless the place is the poller of its line. It then hands that role to the follower that arrived
// first, if there is a follower. Lines.mu is held.
func (p *Place) resign() {
	if p.poller != p {
		return
	}
	var next *Place
	for _, f := range p.places {
		if f.state != following {
			continue
		}
		if next == nil || byArrival(f, next) < 0 {
			next = f
		}
	}
	p.poller = next
	if next == nil {
		p.nextPoll = clock.Instant{}
		return
	}
	next.state = active
	next.post(Notice{Due: clock.Later(p.nextPoll, p.lines.cfg.Now()), Permit: NoPermit})
}
