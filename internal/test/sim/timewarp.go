package sim

import (
	"context"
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

// onePermit makes a rival get the holder's own key, often on a single node.
func (p *plan) onePermit(rng *rand.Rand) {
	p.permits = 1
	p.oftenAlone(rng)
}

// stoppedHolder stops the holder's process while all nodes restart and a rival gets its key. Only under GuardBrief may that
// happen before the lock's validity ends. The holder's work ends as it wakes, so its release races with the end of its connections
// and with its restores. The release must not tell it that all went well.
func (e *episode) stoppedHolder() {
	var options []redlock.AcquireOption
	if e.plan.readers == 0 && chance(e.rng, 0.3) {
		options = append(options, redlock.MinHold(e.ttl))
	}
	if chance(e.rng, 0.5) {
		w := e.calls.newWork(e.holder, e.holder.name()+"-work", e.plan.permits, "plain")
		w.op.reads = e.plan.readers > 0
		w.do(context.Background(), e.holder.current.TryDo, 2*e.ttl, func(context.Context) error {
			e.sleepThroughRestart(w.op)
			return nil
		}, options...)
	} else if o := e.hold("plain", 2*e.ttl, options...); o != nil {
		e.sleepThroughRestart(o)
		e.calls.release(o)
	}
}

func (e *episode) sleepThroughRestart(o *operation) {
	e.breathe()
	e.check.stops(o)
	e.check.overlooks(o)
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.stopAll(0)
	for _, n := range e.nodes {
		e.restart(n.id, false)
	}
	stop := grace + 2*uptimeGrain + upTo(e.rng, time.Second)
	e.pauseMachine(stop)
	e.holder.machine.skip(stop) // unlike the clock of a paused machine, that of a stopped process goes on
	e.restartProcess(e.newcomer)
	if rival := e.take(e.newcomer, o.asked, e.ttl); rival != nil && chance(e.rng, 0.5) {
		e.calls.release(rival)
	}
	e.log.add("episode", "the holder wakes")
	e.eachLink(e.holder.id, anyone, func(l *link) { l.unblock(e.way) })
	time.Sleep(upTo(e.rng, choose(e.rng, time.Microsecond, 10*e.way)))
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
