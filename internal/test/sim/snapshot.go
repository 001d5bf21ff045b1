package sim

import (
	"slices"
	"time"
)

// loadStale makes a node that has just started hold a former holder's token for d, as an old snapshot would.
func (n *node) loadStale(key string, d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	if err := n.data.Set(key, "former/token"); err != nil {
		panic(err)
	}
	n.data.SetTTL(key, atRate(d, n.clock.ppm))
	n.loaded++
}

// staleSnapshots is a power cut after which nodes have the token of a former holder. It blocks the restore
// and often expires just when the grace period ends, with a rival asking at that moment. On a minority it
// must not cost the lock.
func (e *episode) staleSnapshots() {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	time.Sleep(upTo(e.rng, time.Second))
	stale := e.rng.Perm(e.plan.nodes)[:choose(e.rng, e.plan.nodes, e.plan.nodes, e.check.quorum, e.check.quorum-1)]
	e.stopAll(upTo(e.rng, time.Second))
	expires := time.Now().Add(choose(e.rng, stagger+upTo(e.rng, 2*grace), grace+upTo(e.rng, 200*time.Millisecond)))
	e.startAll(func(n *node) {
		if slices.Contains(stale, n.id) {
			e.log.add("episode", "%s has loaded a former token, for %v", n.name, time.Until(expires))
			n.loadStale(o.keys[0], time.Until(expires))
		}
	})
	e.restartProcess(e.newcomer)
	time.Sleep(time.Until(expires))
	e.extras.Go(func() { e.try(e.newcomer, o.asked, e.ttl) })
	time.Sleep(2 * grace)
	e.backed(o, e.holder)
	if len(stale) < e.check.quorum {
		e.check.lives(o)
	}
}
