package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// scatter gives a quiet plan plain locks, a short TTL, and lockers at different distances from the nodes.
func (p *plan) scatter(rng *rand.Rand) {
	p.permits, p.reach = 1, p.timeout()/10
	p.ttl = max(between(rng, time.Second, 10*time.Second), 10*p.timeout())
}

// troubleMinority brings one fault after the other over a minority of the nodes, until the episode is over.
// Each lasts for two TTLs at most.
func (e *episode) troubleMinority() {
	for _, node := range e.rng.Perm(e.plan.nodes)[e.check.quorum:] {
		w := &weather{world: e.world, rng: stream(e.plan.seed, fmt.Sprintf("trouble %d", node))}
		e.extras.Go(func() {
			for time.Sleep(upTo(w.rng, e.ttl)); !e.over.Load(); time.Sleep(between(w.rng, e.ttl/10, 5*e.ttl)) {
				f, lasts := w.drawFor(node), min(w.lasting(), 2*e.ttl)
				e.log.add("weather", "%s for %v", f.text, lasts)
				f.begin()
				time.Sleep(lasts)
				e.log.add("weather", "over: %s", f.text)
				f.end()
			}
		})
	}
}

// drawFor picks a fault that harms only this node.
func (w *weather) drawFor(node int) *fault {
	name, client := fmt.Sprintf("node %d", node), w.rng.IntN(w.plan.lockers)
	switch w.rng.IntN(8) {
	case 0:
		return w.hang(node)
	case 1:
		return w.labour(node)
	case 2:
		return w.slow(name, anyone, node)
	case 3:
		return w.block(name, anyone, node)
	case 4:
		return w.block(fmt.Sprintf("client %d from %s", client, name), client, node)
	}
	return w.crash(node, chance(w.rng, 0.3), chance(w.rng, 0.2))
}
