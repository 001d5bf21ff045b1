package sim

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// loadFor makes a node that has just started load a snapshot for d. The snapshot has no locks.
func (n *node) loadFor(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.ready = time.Now().Add(d)
	n.loaded++
}

// isLoading reports whether the node is still loading its data. n.mu is held.
func (n *node) isLoading() bool { return time.Now().Before(n.ready) }

// worksWhileLoading reports whether Redis accepts a command before it has loaded its data.
func worksWhileLoading(command string) bool {
	return slices.Contains([]string{"HELLO", "INFO", "SUBSCRIBE", "UNSUBSCRIBE"}, strings.ToUpper(command))
}

// guardBriefly sets GuardBrief in a quiet plan, often on the single node that it is meant for.
func (p *plan) guardBriefly(rng *rand.Rand) {
	p.brief = true
	p.oftenAlone(rng)
}

// eitherGuard returns prepare, which may be nil, with GuardBrief for half of the seeds. Under GuardBrief a restore races
// with the rivals. By default, no rival may get the key however the restore ends.
func eitherGuard(prepare func(*plan, *rand.Rand)) func(*plan, *rand.Rand) {
	return func(p *plan, rng *rand.Rand) {
		p.brief = chance(stream(p.seed, "guard"), 0.5)
		if prepare != nil {
			prepare(p, rng)
		}
	}
}

// oftenAlone gives half of the quiet plans a single node.
func (p *plan) oftenAlone(rng *rand.Rand) {
	if chance(rng, 0.5) {
		p.nodes = 1
		p.equip(rng)
	}
}

// restartQuorum restarts a quorum or all of the nodes without their keys, together or seconds apart.
// Most of them load data first. It returns when the last one takes commands.
func (e *episode) restartQuorum() {
	var ready time.Time
	for _, i := range e.rng.Perm(e.plan.nodes)[:choose(e.rng, e.plan.nodes, e.check.quorum)] {
		time.Sleep(upTo(e.rng, choose(e.rng, time.Millisecond, 2*grace)))
		e.nodes[i].crash(chance(e.rng, 0.5))
		time.Sleep(upTo(e.rng, time.Second))
		e.restart(i, false)
		loading := choose(e.rng, 0, upTo(e.rng, grace), grace+upTo(e.rng, grace), upTo(e.rng, e.plan.window()))
		e.log.add("episode", "node %d starts without its keys, and loads data for %v", i, loading)
		if loading > 0 {
			e.nodes[i].loadFor(loading)
		}
		if end := time.Now().Add(loading); end.After(ready) {
			ready = end
		}
	}
	time.Sleep(time.Until(ready))
}

// briefRestarts restarts nodes under a live holder, and a new process asks for its key as soon as they take
// commands. The holder must keep its lock, and a free key must be granted after the grace period. Once the nodes
// have run for the guard window, a new process must not wait at all.
func (e *episode) briefRestarts() {
	o := e.hold("plain", 2*e.ttl, choose(e.rng, nil, []redlock.AcquireOption{redlock.AutoRenew()})...)
	if o == nil {
		return
	}
	ends := time.Now().Add(o.lock.Validity())
	e.contend(e.rival, []*operation{o}, 400*time.Millisecond)
	e.restartQuorum()
	e.extras.Go(func() { e.servesNewProcess(e.bystander, "free", grace) })
	e.restartProcess(e.newcomer)
	e.try(e.newcomer, o.asked, e.ttl)
	time.Sleep(grace)
	if time.Until(ends) > 0 {
		e.check.lives(o)
	}
	e.backed(o, e.holder)
	e.dismiss()
	e.calls.release(o)

	time.Sleep(stretched(e.plan.window(), -maxRate) + uptimeGrain)
	e.servesNewProcess(e.bystander, "later", 0)
}

// servesNewProcess checks that a new process gets a free key at its first call, which waits for the guard no
// longer than wait.
func (e *episode) servesNewProcess(l *locker, key string, wait time.Duration) {
	e.restartProcess(l)
	begin := time.Now()
	o := e.try(l, []string{key}, e.ttl)
	took := time.Since(begin)
	limit := stretched(wait, e.plan.lag()) + 2*e.plan.timeout() // the first contact, and a round
	e.check.expect(o != nil && took <= limit, FreeIsGranted, "client %d had no free key after %v", l.id, took)
}

// briefAbsence restarts nodes while the holder is cut off. A rival may then get its key, which is a documented
// limit. But the holder must be told as soon as it is back, even if the nodes did not start together.
func (e *episode) briefAbsence() {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.check.overlooks(o)
	e.restartQuorum()
	time.Sleep(grace)
	e.restartProcess(e.newcomer)
	if rival := e.take(e.newcomer, o.asked, e.ttl); rival != nil && chance(e.rng, 0.5) {
		e.calls.release(rival)
	}
	e.returnsToLoss(o)
}
