package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// scatter gives a quiet plan plain locks, a short TTL, and lockers at different distances from the nodes.
func (p *plan) scatter(rng *rand.Rand) {
	p.permits, p.unlimited, p.reach = 1, true, p.timeout()/10
	p.ttl = max(between(rng, time.Second, 10*time.Second), 10*p.timeout())
}

// troubleMinority brings faults over a minority of the nodes until the episode is over, and returns these
// nodes. After a calm that is longer than recovery, the faults may move on to another node.
func (e *episode) troubleMinority(recovery time.Duration) []int {
	minority := e.rng.Perm(e.plan.nodes)[e.check.quorum:]
	for _, node := range minority {
		w := &weather{world: e.world, rng: stream(e.plan.seed, fmt.Sprintf("trouble %d", node))}
		e.extras.Go(func() {
			time.Sleep(upTo(w.rng, e.ttl))
			for !e.over.Load() {
				w.mu.Lock() // the end of a fault draws numbers too
				lasts, calm := min(w.lasting(), 2*e.ttl), between(w.rng, e.ttl/10, 5*e.ttl)
				f := w.drawFor(node)
				w.mu.Unlock()
				w.bring(f, lasts)
				time.Sleep(lasts + calm)
				if calm > recovery {
					w.mu.Lock()
					node = w.rng.IntN(e.plan.nodes)
					w.mu.Unlock()
				}
			}
		})
	}
	return minority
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
