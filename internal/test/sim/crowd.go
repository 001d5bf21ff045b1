package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// farthest is the longest round trip between a locker of a crowd and a node.
const farthest = 50 * time.Millisecond

// gather gives a quiet plan more lockers, at unequal distances. Few worlds are large, because those cost as
// much as many whole runs.
func (p *plan) gather(rng *rand.Rand) {
	p.lockers, p.permits = 4+rng.IntN(4), choose(rng, 1, 1, 1, 2, 3)
	switch rng.IntN(16) {
	case 0:
		p.lockers = 50
	case 1:
		p.permits = 100
	}
	p.spread(rng)
}

// spread puts the lockers at unequal distances from at least three nodes.
func (p *plan) spread(rng *rand.Rand) {
	p.nodes, p.nodeTimeout, p.unlimited = max(3, p.nodes), 0, true
	p.ttl = between(rng, 4*time.Second, 6*time.Second)
	p.delay, p.jitter = 20*time.Microsecond, between(rng, 20*time.Microsecond, time.Millisecond)
	p.delaySpread = between(rng, 100*time.Microsecond, 5*time.Millisecond)
	reach := choose(rng, farthest/2, farthest/2, farthest/5) - p.delay - p.jitter - p.delaySpread
	for range p.lockers {
		p.distances = append(p.distances, choose(rng, 0, reach, upTo(rng, reach), upTo(rng, reach)))
	}
	p.equip(rng)
	if p.hidden { // without addresses, lockers choose the same gates only if they list the nodes in one order
		p.lists = slices.Repeat(p.lists[:1], p.lockers)
	}
}

// crowd lets more callers compete for a key than it has permits: first in loops, then as standbys.
func (e *episode) crowd() {
	e.connect()
	e.contest()
	e.breathe()
	e.standBy()
}

// connect makes each locker meet the nodes.
func (e *episode) connect() {
	var contacts sync.WaitGroup
	for _, l := range e.lockers {
		contacts.Go(func() {
			if o := e.try(l, []string{"contact-" + l.owner()}, e.ttl); o != nil {
				e.calls.release(o)
			}
		})
		time.Sleep(upTo(e.rng, time.Millisecond))
	}
	contacts.Wait()
	e.breathe()
}

// callers returns the locker of each caller of a crowd. No locker has more than there are permits, so each
// caller has a place in the list at the gate.
func (e *episode) callers() []*locker {
	each := (e.plan.permits*5/4)/e.plan.lockers + 1
	return slices.Repeat(e.lockers, each)
}

// batch is how long a locker takes for one exchange with the nodes. If the client hides its connections, that
// includes asking for the run_id.
func (e *episode) batch() time.Duration {
	if e.plan.hidden {
		return 4 * e.way
	}
	return 2 * e.way
}

// handOver is how long a free key may go without a holder in a crowd:
//
//	2 batches  the release, behind an earlier batch, and the wake-up
//	a promise  the first waiter may lose its turn to a token that is still on the other nodes
//	6 batches  the gate, the other nodes and a round for the fence, each behind an earlier batch
func (e *episode) handOver() time.Duration { return 8*e.batch() + stretched(promise, -maxLag) }

// standBy hands the key on several times among callers that hold it until they are told. Then a minority of
// the nodes fails for longer than a TTL.
func (e *episode) standBy() {
	ctx, cancel := context.WithCancel(context.Background())
	var standbys sync.WaitGroup
	callers := e.callers()
	grants := make(chan *operation, len(callers))
	wait := func(l *locker) {
		o := e.check.asks(l, fmt.Sprintf("%s-standby%d", l.name(), e.asked.Add(1)), e.plan.permits, "post")
		standbys.Go(func() {
			lock, err := l.current.Acquire(ctx, "post", e.ttl, o.with(redlock.Wait(0), redlock.AutoRenew(), redlock.Owner(o.name))...)
			e.check.gets(o, lock)
			if e.log.add(o.name, "has waited for post: %v", err); err == nil {
				grants <- o
			}
		})
		time.Sleep(upTo(e.rng, e.way/4))
	}
	for _, l := range callers {
		wait(l)
	}
	holders := e.collect(nil, grants)
	time.Sleep(e.joining())
	for range 1 + e.rng.IntN(4) {
		if len(holders) == e.plan.permits {
			i := e.rng.IntN(len(holders))
			e.releaseUnevenly(holders[i])
			wait(e.lockerOf(holders[i]))
			holders = e.collect(slices.Delete(holders, i, i+1), grants)
		}
	}
	if len(holders) == e.plan.permits {
		time.Sleep(healing + 6*e.batch()) // the last answer to the acquire, and five tries
		e.failMinority(holders)
	}
	cancel()
	standbys.Wait()
	close(grants)
	for o := range grants {
		holders = append(holders, o)
	}
	for _, o := range holders {
		standbys.Go(func() { e.calls.release(o) })
		time.Sleep(upTo(e.rng, time.Millisecond))
	}
	standbys.Wait()
}

// releaseUnevenly releases a lock, and lets that take longer to one node. The next holder may meet the old token there.
func (e *episode) releaseUnevenly(o *operation) {
	detour, up := upTo(e.rng, farthest), e.wires[e.lockerOf(o).id][e.rng.IntN(e.plan.nodes)].up
	up.slow(detour)
	defer up.slow(-detour)
	e.calls.release(o)
}

// healing is the sum of the pauses between a holder's tries to store its token on a node that shows another.
const healing = 480 * time.Millisecond

func (e *episode) lockerOf(o *operation) *locker {
	return e.lockers[slices.IndexFunc(e.lockers, func(l *locker) bool { return l.name() == o.locker() })]
}

// collect adds new holders until all permits are held, or a violation is noted. Callers that start together
// may share the votes, and then back off.
func (e *episode) collect(holders []*operation, grants <-chan *operation) []*operation {
	limit := e.joining() + e.handOver() + defaultBackoff
	for len(holders) < e.plan.permits {
		select {
		case o := <-grants:
			holders = append(holders, o)
		case <-time.After(limit):
			e.check.expect(false, KeyIsTaken, "only %d of %d permits are held after %v", len(holders), e.plan.permits, limit)
			return holders
		}
	}
	return holders
}

// failMinority makes a minority of the nodes fail, and checks that the holders keep their locks. It picks
// nodes with the token of the holder that has the fewest.
func (e *episode) failMinority(holders []*operation) {
	var weakest []int
	for _, o := range holders {
		has := slices.DeleteFunc(e.rng.Perm(e.plan.nodes), func(i int) bool { return !o.granted(e.nodes[i].value(o.keys[0])) })
		if weakest == nil || len(has) < len(weakest) {
			weakest = has
		}
	}
	w := &weather{world: e.world, rng: stream(e.plan.seed, "minority")}
	for _, i := range weakest[:min(len(weakest), e.plan.nodes-e.check.quorum)] {
		w.bring(choose(e.rng, w.hang(i), w.crash(i, false, true), w.crash(i, true, true)), forever)
	}
	time.Sleep(stretched(e.ttl, -maxLag) + e.plan.timeout())
	for _, o := range holders {
		err := o.lock.Err()
		e.check.expect(err == nil, HoldersStay, "%s lost %q with a minority of the nodes: %v", o.name, o.keys, err)
	}
	w.clearUp()
}
