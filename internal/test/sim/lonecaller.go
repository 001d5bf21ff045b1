package sim

import (
	"math/rand/v2"
	"time"
)

// nearAndAlone gives a quiet plan a single node that is so near that its Lockers lend their sockets.
func (p *plan) nearAndAlone(rng *rand.Rand) {
	span := func() time.Duration { return between(rng, 20*time.Microsecond, 200*time.Microsecond) }
	p.nodes, p.permits, p.hidden, p.nodeTimeout = 1, 1, false, 0
	p.delay, p.delaySpread, p.jitter = span(), span(), span()
	p.equip(rng)
}

// loneCaller lets two processes take one key in quick turns, so that their callers carry their calls. Their node restarts meanwhile.
func (e *episode) loneCaller() {
	const cycles = 100
	for _, l := range []*locker{e.holder, e.rival} {
		rng := stream(e.plan.seed, "lone "+l.owner())
		e.extras.Go(func() {
			for range cycles {
				time.Sleep(upTo(rng, e.way))
				if o := e.try(l, []string{"orders"}, e.ttl); o != nil {
					time.Sleep(upTo(rng, e.way))
					e.calls.release(o)
				}
			}
		})
	}
	time.Sleep(upTo(e.rng, 2*cycles*e.way))
	e.cutPower(upTo(e.rng, 10*e.way))
	e.dismiss()
}
