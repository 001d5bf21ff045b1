package sim

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock"
)

// writerHeals gives a quiet plan a short TTL, and distant lockers, whose attempts overlap even if they are few.
func (p *plan) writerHeals(rng *rand.Rand) {
	p.mingle(rng)
	p.ttl = between(rng, time.Second, 2*time.Second)
	for i := range p.distances {
		p.distances[i] = between(rng, farthest/4, farthest*3/8)
	}
}

// writerHeals lets a writer miss a minority of the nodes, while readers ask for its key all the time, waiting or not. It
// must get these nodes back, or the failure of another minority would end its lock.
func (e *episode) writerHeals() {
	const key = "index"
	e.connect()
	w := &weather{world: e.world, rng: e.rng}
	for _, i := range e.rng.Perm(e.plan.nodes)[e.check.quorum:] {
		w.bring(w.litter(i, key), forever)
	}
	writer := e.take(e.holder, []string{key}, e.ttl, redlock.AutoRenew())
	if writer == nil {
		return
	}
	pause := between(e.rng, farthest/3, farthest)
	waits := stream(e.plan.seed, "waits").IntN(2) == 0
	e.extras.Go(func() {
		for rng := stream(e.plan.seed, "readers"); !e.over.Load(); time.Sleep(upTo(rng, pause)) {
			reader := e.newReader(choose(rng, e.rival, e.bystander), key)
			call := reader.current.TryDo
			if waits {
				call = reader.current.Do
			}
			e.extras.Go(func() { reader.do(context.Background(), call, e.ttl, idle) })
		}
	})
	time.Sleep(e.joining())
	w.clearUp()
	time.Sleep(stretched(e.ttl/2+healing, -maxLag) + 6*e.batch()) // a renewal, and five tries
	e.failMinority([]*operation{writer})
	e.dismiss()
	e.calls.release(writer)
}
