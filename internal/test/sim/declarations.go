package sim

import (
	"math/rand/v2"
	"time"
)

const (
	intactKey = "redlock-greeting-intact"

	readingPeriod = 250 * time.Millisecond // for how long calls may share a reading of intactKey
)

// declare stores the code of the node's present run, as an operator does, and returns it.
func (n *node) declare() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	code := n.replicationID()[:8]
	n.log.add(n.name, "is declared intact: %s", code)
	if err := n.data.Set(intactKey, code); err != nil {
		panic(err)
	}
	return code
}

// loadValue gives a node that has just started a key without a TTL, as a snapshot or replication would.
func (n *node) loadValue(key, value string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log.add(n.name, "has loaded %s: %s", key, value)
	if err := n.data.Set(key, value); err != nil {
		panic(err)
	}
	n.loaded++
}

// declareAll declares all nodes intact, and returns their codes.
func (e *episode) declareAll() (codes []string) {
	e.check.declares()
	for _, n := range e.nodes {
		codes = append(codes, n.declare())
	}
	return codes
}

// declares notes that the nodes are declared intact, until the next start of one.
func (c *checker) declares() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.declaredUntil = time.Now().Add(forever)
}

// trueDeclaration restarts all nodes, which lack no lock afterwards: they have kept their data, or the holder has released.
// They are declared intact at once or seconds later, while a new process is waiting. Free keys must be granted after the grace
// period, and a held one never, even if its holder is cut off.
func (e *episode) trueDeclaration() {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	keepsData := chance(e.rng, 0.5)
	if !keepsData {
		e.calls.release(o)
	}
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.stopAll(upTo(e.rng, time.Second))
	for i := range e.nodes {
		e.restart(i, keepsData)
	}
	delay := upTo(e.rng, choose(e.rng, time.Millisecond, grace, e.ttl))
	e.extras.Go(func() { e.servesNewProcess(e.newcomer, "early", max(grace, delay+readingPeriod)) })
	e.contend(e.rival, []*operation{o}, 400*time.Millisecond)
	time.Sleep(delay)
	e.declareAll()
	e.awaitFreeKey(grace)
	time.Sleep(3 * grace)
	e.dismiss()
	e.restartProcess(e.newcomer)
	e.try(e.newcomer, o.asked, e.ttl)
	e.eachLink(e.holder.id, anyone, func(l *link) { l.unblock(e.way) })
}

// falseDeclaration declares nodes intact that have just lost the key of a live holder. As under GuardBrief, the holder must
// keep its lock, although a new process asks for the key at once.
func (e *episode) falseDeclaration() {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	ends := time.Now().Add(o.lock.Validity())
	e.contend(e.rival, []*operation{o}, 400*time.Millisecond)
	if chance(e.rng, 0.5) {
		e.restartQuorum()
	} else {
		e.cutPower(upTo(e.rng, time.Second))
	}
	e.declareAll()
	e.extras.Go(func() { e.servesNewProcess(e.bystander, "free", grace) })
	e.restartProcess(e.newcomer)
	e.try(e.newcomer, o.asked, e.ttl)
	time.Sleep(grace)
	if time.Until(ends) > 0 {
		e.check.lives(o)
	}
	e.backed(o, e.holder)
}

// declaredAbsence declares nodes intact that have lost the key of a holder that is cut off. As under GuardBrief, a rival
// may get the key, but the holder must be told as soon as it is back.
func (e *episode) declaredAbsence(restart func()) {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	restart()
	e.declareAll()
	e.check.overlooks(o)
	time.Sleep(grace)
	e.restartProcess(e.newcomer)
	if rival := e.take(e.newcomer, o.asked, e.ttl); rival != nil && chance(e.rng, 0.5) {
		e.calls.release(rival)
	}
	e.returnsToLoss(o)
}

// declaredTogether is declaredAbsence after a power cut.
func (e *episode) declaredTogether() {
	e.declaredAbsence(func() { e.cutPower(upTo(e.rng, time.Second)) })
}

// declaredApart is declaredAbsence for nodes that restart seconds apart, so that the holder would trust a late restore.
func (e *episode) declaredApart() { e.declaredAbsence(e.restartQuorum) }

// startAnew makes a plan whose nodes have only just been started, and in which a rival needs the holder's own key.
func (p *plan) startAnew(rng *rand.Rand) {
	p.young = true
	p.onePermit(rng)
}

// staleDeclaration restarts declared nodes while the holder is cut off. They come back from a snapshot that has the declaration
// and lacks the lock. No rival may get the key while the lock is valid, neither one that has relied on the declaration nor a new one.
func (e *episode) staleDeclaration() {
	codes := e.declareAll()
	e.cycle(e.rival)
	o := e.hold("plain", e.plan.largestTTL())
	if o == nil {
		return
	}
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.stopAll(upTo(e.rng, time.Second))
	e.startAll(func(n *node) { n.loadValue(intactKey, codes[n.id]) })
	e.contend(e.rival, []*operation{o}, time.Second)
	time.Sleep(upTo(e.rng, 2*grace))
	e.restartProcess(e.newcomer)
	e.try(e.newcomer, o.asked, e.ttl)
	e.returnsToLoss(o)
}
