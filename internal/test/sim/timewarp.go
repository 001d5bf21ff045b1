package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// correction is how much a time daemon speeds up or slows down a clock that is off, in ppm. It is far
// beyond the drift allowance.
const correction = 80_000

// correctClocks changes the rate of the holder's clock, or of some nodes' clocks. No locker's clock
// can be faster than true time, so nodes that are all slow stand for that.
func (p *plan) correctClocks(rng *rand.Rand) {
	clear(p.rates)
	clear(p.lags)
	p.ttl = between(rng, 2*time.Second, 8*time.Second)
	if chance(rng, 0.4) {
		p.lags[0] = -correction
		return
	}
	rate := choose(rng, correction, correction, -correction)
	for i := range choose(rng, 1, p.nodes/2+1, p.nodes) {
		p.rates[i] = rate
	}
}

// correctedClocks checks that such clocks cost neither a lock that renews itself nor a free key. A
// lock that runs to its end could overlap with the next one, which is a documented limit.
func (e *episode) correctedClocks() {
	o := e.hold("renewed", e.ttl, redlock.AutoRenew())
	if o == nil {
		return
	}
	e.contend(e.rival, []*operation{o}, e.ttl/2)
	for range 6 {
		time.Sleep(upTo(e.rng, e.ttl*2/3))
		e.cycle(e.holder)
	}
	e.check.lives(o)
}

// pauseMachine stops the holder's machine with its clocks and timers, as a hypervisor does. Seen from
// that machine, the rest of the world jumps ahead.
func (e *episode) pauseMachine(d time.Duration) {
	e.log.add("episode", "the machine of client %d stands still for %v", e.holder.id, d)
	for _, n := range e.nodes {
		n.skip(d)
	}
	for _, l := range e.lockers {
		if l != e.holder {
			l.machine.skip(d)
		}
	}
}

// pausedMachine pauses a holder, which finds that out by its time of day or by a renewal. From then
// on none of its locks may outlast its keys. Free keys are granted all the time.
func (e *episode) pausedMachine() {
	witness := e.hold("witness", 2*e.ttl)
	renewed := e.hold("renewed", e.ttl, redlock.AutoRenew())
	held := []*operation{witness, renewed, e.take(e.holder, []string{"left", "right"}[e.rng.IntN(2):], e.ttl)}
	if slices.Contains(held, nil) {
		return
	}
	time.Sleep(upTo(e.rng, 2*time.Second))
	pause := between(e.rng, 200*time.Millisecond, e.ttl*3/2)
	survives := renewed.lock.Validity() > pause*103/100+2*time.Second
	e.pauseMachine(pause)
	// A renewal proves a pause only if several nodes report more than clock drift can explain.
	if e.plan.nodes > 1 && pause > e.ttl/10 && chance(e.rng, 0.6) {
		e.renew(witness, 2*e.ttl)
	} else {
		e.holder.machine.set(pause)
		time.Sleep(stretched(glance, e.plan.lag()))
	}
	e.breathe()
	for _, o := range held {
		e.backed(o, e.holder)
	}
	e.contend(e.rival, held, e.ttl/4)
	e.cycle(e.holder)
	time.Sleep(e.ttl / 2)
	e.cycle(e.holder)
	if survives {
		e.check.lives(renewed)
	}
}
