package waiting

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// A line has up to one caller in the waiting list for each permit, but only one of them polls the gate. Its
// attempts hand all free permits to the list, so the others follow it: they sleep until they are woken, or
// until they take over its role.

// Poll makes the place the poller of its line if there is none, and reports whether it is the poller.
func (p *Place) Poll() bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.poller == nil {
		p.poller = p
	}
	return p.poller == p
}

// PlanPoll returns when a caller that polls should ask the gate next: after delay, or sooner if the list expires
// or a poll is due before.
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

// Follow leaves polling to the line's poller, which will ask the gate within pollIn. If there is no other poller,
// it returns false, and the caller should poll at once.
func (p *Place) Follow(pollIn time.Duration) bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.poller == nil || p.poller == p {
		return false
	}
	p.state = following
	now := p.lines.cfg.Now()
	if !p.listed { // the poller must enter it
		p.reenter = now
		pollIn = min(pollIn, p.lines.cfg.Backoff)
	}
	if pollIn < p.nextPoll.Left(now) {
		p.nextPoll = now.Add(pollIn)
		p.poller.post(Notice{Due: p.nextPoll, Permit: NoPermit})
	}
	return true
}

// resign ends the role of poller, if the place has it, and gives it to the follower that came first. Lines.mu is
// held.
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
