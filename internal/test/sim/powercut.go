package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// stagger is the longest time between the starts of nodes that start together.
const stagger = 700 * time.Millisecond

// cutPower stops all nodes, and starts them without their data after down.
func (e *episode) cutPower(down time.Duration) {
	e.stopAll(down)
	e.startAll(func(*node) {})
}

// stopAll stops all nodes and waits for down. In half of the cases the machines go down too, so
// connections end without a word.
func (e *episode) stopAll(down time.Duration) {
	silent := chance(e.rng, 0.5)
	e.log.add("episode", "all nodes go down for %v; silently: %v", down, silent)
	for _, n := range e.nodes {
		n.crash(silent)
	}
	time.Sleep(down)
}

// startAll starts all nodes together, with no data but what load gives them. It returns when the last
// one is back.
func (e *episode) startAll(load func(*node)) {
	spread := choose(e.rng, time.Millisecond, 50*time.Millisecond, stagger)
	for _, i := range e.rng.Perm(e.plan.nodes) {
		time.Sleep(upTo(e.rng, spread/time.Duration(e.plan.nodes)))
		e.log.add("episode", "node %d starts without its data", i)
		e.restart(i, false)
		load(e.nodes[i])
	}
}

// powerCut restarts all nodes under a live holder while old and new processes ask for its keys.
func (e *episode) powerCut() {
	down := choose(e.rng, 0, 0, 700*time.Millisecond, upTo(e.rng, 3*time.Second), upTo(e.rng, e.ttl/3))
	held := []*operation{
		e.hold("plain", e.ttl),
		e.hold("renewed", choose(e.rng, e.ttl, e.ttl/2), redlock.AutoRenew()),
		e.take(e.holder, []string{"left", "right"}, e.ttl),
	}
	for range e.plan.permits - 1 { // this key has no permit left
		held = append(held, e.take(e.holder, []string{"plain"}, e.ttl))
	}
	if e.plan.readers > 0 { // each reader must be restored, even if the marker is back already
		held = append(held, e.hold("plain", e.ttl))
	}
	job := e.runJob()
	if job == nil || slices.Contains(held, nil) {
		return
	}
	time.Sleep(upTo(e.rng, 2*time.Second))
	for _, l := range []*locker{e.rival, e.newcomer} {
		e.contend(l, append([]*operation{job}, held...), 400*time.Millisecond)
	}
	e.reserveYoungNodes()
	e.callAcross(held[0], down)
	lasting := slices.DeleteFunc(slices.Clone(held), func(o *operation) bool {
		return o.lock.Validity() < down+stagger+grace+time.Second
	})
	e.cutPower(down)
	e.awaitFreeKey(e.plan.pause())
	time.Sleep(grace)
	for _, o := range lasting {
		e.check.lives(o)
	}
	for _, o := range held {
		e.backed(o, e.holder)
	}
	if e.plan.brief { // by default, the call of a new process would outlast the locks
		time.Sleep(time.Second) // the rivals' votes count now
		e.dismiss()
	}
	for _, o := range held {
		if o.lock.Validity() > e.plan.timeout() {
			e.check.expect(e.renew(o, e.ttl), LocksLive, "%s cannot renew %q after the restart", o.name, o.keys)
		}
		e.breathe()
		e.calls.release(o)
		e.breathe()
		e.gone(o)
	}
}

// reserveYoungNodes checks from now on that no attempt sets a key on a node that has just restarted,
// where it would be in the way of a restore. Clients that hide their connections are exempt, because
// they learn of a restart only after their command.
func (e *episode) reserveYoungNodes() {
	if e.plan.hidden {
		return
	}
	reserved := min(e.plan.pause(), e.plan.largestTTL())
	for _, n := range e.nodes {
		n.mu.Lock()
		n.observer = func(x execution) {
			e.executed(x)
			if age := n.clock.now().Sub(n.started); age < atRate(reserved, -maxRate) && x.client != e.holder.id {
				e.check.expect(slices.Equal(x.before, x.after), NoVoteNoKey,
					"client %d set %q on %s, %v after its start", x.client, x.keys, n.name, age)
			}
		}
		n.mu.Unlock()
	}
}

// minHold is that of a job. It outlasts the guard window, unless WithMaxTTL forbids that.
func (e *episode) minHold() time.Duration {
	if e.plan.unlimited {
		return 2 * e.plan.largestTTL()
	}
	return e.plan.largestTTL()
}

// runJob acquires a key with MinHold and releases it at once. It returns nil after a violation.
func (e *episode) runJob() *operation {
	begin, minHold := time.Now(), e.minHold()
	o := e.take(e.holder, []string{"job"}, e.ttl/2, redlock.MinHold(minHold))
	if o != nil {
		e.check.reserves(o, begin.Add(minHold*99/100-2*time.Millisecond))
		e.calls.release(o)
	}
	return o
}

// callAcross starts a renewal and an acquire that are in flight when the nodes go down, or that
// reach them as they come back.
func (e *episode) callAcross(o *operation, down time.Duration) {
	lead := upTo(e.rng, 3*e.way)
	after := func() time.Duration { return choose(e.rng, upTo(e.rng, lead), down+upTo(e.rng, stagger)) }
	renewal, acquire := after(), after()
	if chance(e.rng, 0.6) {
		e.extras.Go(func() {
			time.Sleep(renewal)
			e.renew(o, e.ttl)
		})
	}
	if chance(e.rng, 0.4) {
		e.extras.Go(func() {
			time.Sleep(acquire)
			if o := e.try(e.holder, []string{"flight"}, e.ttl); o != nil {
				time.Sleep(down + stagger + grace)
				e.backed(o, e.holder)
			}
		})
	}
	time.Sleep(lead + time.Nanosecond)
}

// awaitFreeKey makes the bystander ask for a free key from now on, which it must get after pause. A new
// process must get it at its first call. An old one may first have to find out that the nodes are back.
func (e *episode) awaitFreeKey(pause time.Duration) {
	l, begin, limit := e.bystander, time.Now(), stretched(pause, e.plan.lag())+time.Second
	fresh := chance(e.rng, 0.5)
	if !fresh {
		limit += probeMax + e.plan.clientTimeout()
	}
	e.extras.Go(func() {
		if fresh {
			e.restartProcess(l)
		}
		o := e.try(l, []string{"free"}, e.ttl)
		for o == nil && !fresh && time.Since(begin) < limit {
			time.Sleep(250 * time.Millisecond)
			o = e.try(l, []string{"free"}, e.ttl)
		}
		e.check.expect(o != nil && time.Since(begin) <= limit, FreeIsGranted,
			"client %d had no free key %v after the restart (new process: %v)", l.id, time.Since(begin), fresh)
	})
}

// gone checks that no node has any token of a released lock.
func (e *episode) gone(o *operation) {
	for _, n := range e.nodes {
		for _, key := range o.keys {
			left := slices.ContainsFunc(n.tokens(key), func(token string) bool { return owner(token) == o.name })
			e.check.expect(!left, KeysEnd, "%s still has a token of %s under %q", n.name, o.name, key)
			e.checkMarker(n, key)
		}
	}
}

// slowVote restarts all nodes while the deciding vote for a renewal is on its way. The other nodes get
// the key back for the old validity, so their earlier votes must not extend the lock.
func (e *episode) slowVote() {
	o := e.hold("plain", e.ttl)
	if o == nil {
		return
	}
	for _, n := range e.nodes[e.check.quorum:] {
		n.drop()
	}
	link, delay := e.wires[e.holder.id][0].down, upTo(e.rng, e.plan.timeout()/2)
	link.slow(delay)
	e.extras.Go(func() { e.renew(o, 2*e.ttl) })
	time.Sleep(e.way + upTo(e.rng, e.way))
	link.slow(-delay)
	e.log.add("episode", "all nodes restart at once, without their data")
	for _, n := range e.nodes {
		n.crash(false)
		e.restart(n.id, false)
	}
	time.Sleep(grace)
	e.check.lives(o)
	e.backed(o, e.holder)
}

// holdLong allows a long MinHold, which only GuardStrict must honour after all nodes have restarted.
func (p *plan) holdLong(rng *rand.Rand) {
	p.unlimited, p.strict = true, chance(rng, 0.3)
	p.onePermit(rng)
}

// absentHolder restarts all nodes while the holder is cut off, so that it restores its key late or never. No rival may get
// the key while the lock is valid. The holder must be told as soon as it is back, and under GuardStrict a job with MinHold
// must not run twice.
func (e *episode) absentHolder() {
	ttl := e.plan.largestTTL()
	o := e.hold("plain", ttl)
	if job := e.runJob(); o == nil || job == nil {
		return
	}
	e.cycle(e.rival)
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.cutPower(upTo(e.rng, time.Second))
	votes := time.Now().Add(stretched(e.plan.pause(), e.plan.lag()))
	time.Sleep(grace + uptimeGrain + upTo(e.rng, time.Second))
	e.refusesAtOnce(e.rival, o.asked, ttl)
	if chance(e.rng, 0.3) {
		e.returnsToLoss(o)
		return
	}
	e.restartProcess(e.newcomer)
	if e.plan.strict {
		e.refusesAtOnce(e.newcomer, o.asked, ttl)
		time.Sleep(time.Until(votes))
	}
	if rival := e.take(e.newcomer, o.asked, ttl); rival != nil && chance(e.rng, 0.5) {
		e.calls.release(rival)
	}
	e.breathe()
	if e.plan.strict {
		e.try(e.newcomer, []string{"job"}, e.ttl/2, redlock.MinHold(e.minHold()))
	} else {
		e.take(e.newcomer, []string{"report"}, e.ttl/2, redlock.MinHold(e.minHold()))
	}
	e.returnsToLoss(o)
}

// refusesAtOnce makes a locker ask young nodes for which it must not wait.
func (e *episode) refusesAtOnce(l *locker, keys []string, ttl time.Duration) {
	e.calls.bounded(l.name(), "try on young nodes", 11*e.plan.timeout(), func() { e.try(l, keys, ttl) })
}

// returnsToLoss connects the holder again, and checks that it learns of the loss of its lock.
func (e *episode) returnsToLoss(o *operation) {
	e.log.add("episode", "the holder is back")
	e.eachLink(e.holder.id, anyone, func(l *link) { l.unblock(e.way) })
	time.Sleep(time.Second + 2*e.plan.clientTimeout())
	e.check.expect(isDone(o.lock), LossIsTold, "%s is back, and was not told that %q was unprotected", o.name, o.keys)
}

// bustle adds actors to a quiet plan.
func (p *plan) bustle(rng *rand.Rand) {
	p.actors, p.keys, p.operations, p.renewals, p.overstay = 1, 2, 3, 3, 0.25
	p.ttl, p.pairs, p.handsOn = between(rng, 2*time.Second, 10*time.Second), 0.2, 0.3
	p.backoffBase, p.backoffMax = p.ttl/20, p.ttl/3
	p.recipes = 0.3
}

// busyPowerCuts restarts all nodes again and again while actors do what they do among random faults.
func (e *episode) busyPowerCuts() {
	e.extras.Go(func() {
		for !e.over.Load() {
			time.Sleep(between(e.rng, time.Second, 3*e.ttl))
			e.cutPower(between(e.rng, time.Millisecond, 2*time.Second))
		}
	})
	e.act(e.calls, &weather{world: e.world, clear: true})
	e.dismiss()
	e.settle()
}

// firstStart makes new processes ask nodes that have just started. Each call must wait for their votes, and get its key.
func (e *episode) firstStart() {
	votes := time.Now().Add(e.plan.pause())
	for _, l := range e.lockers {
		time.Sleep(between(e.rng, time.Millisecond, e.ttl))
		e.extras.Go(func() { e.servesNewProcess(l, "free."+l.owner(), max(0, time.Until(votes))) })
	}
}
