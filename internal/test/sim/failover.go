package sim

import "time"

const failoverKey = "redlock-greeting-failover"

// startTime returns when the node's process has started, by its clock.
func (n *node) startTime() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.started
}

// promote makes a node that has just started look like a replica that has run since started, and was promoted.
func (n *node) promote(started time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.isPromoted, n.started = true, started
}

// failOver replaces a quorum or all of the nodes by their replicas. These are as old as their primaries. They have missed
// all locks, but not the record of an earlier failover.
func (e *episode) failOver() {
	for _, i := range e.rng.Perm(e.plan.nodes)[:choose(e.rng, e.plan.nodes, e.check.quorum)] {
		n := e.nodes[i]
		record, started := n.value(failoverKey), n.startTime()
		n.crash(chance(e.rng, 0.5))
		time.Sleep(upTo(e.rng, stagger))
		e.log.add("episode", "node %d fails over to a replica without its locks", i)
		e.restart(i, false)
		n.promote(started)
		if record != "" {
			n.loadValue(failoverKey, record)
		}
	}
}

// lossyFailover loses the key of a holder that is cut off in a failover, often the second one. New processes, which have
// never met the former primaries, must not get the key while the lock is valid. Only the first of them may wait for a whole
// guard window, because the next finds its record.
func (e *episode) lossyFailover() {
	if chance(e.rng, 0.5) {
		e.failOver()
		e.servesNewProcess(e.holder, "first", e.plan.pause())
	}
	o := e.hold("plain", e.plan.largestTTL())
	if o == nil {
		return
	}
	e.breathe()
	e.eachLink(e.holder.id, anyone, (*link).block)
	e.failOver()
	time.Sleep(upTo(e.rng, choose(e.rng, time.Millisecond, e.ttl)))
	e.check.starts() // INFO does not date a promotion, so the pause may count from the first greeting
	votes := time.Now().Add(e.plan.pause())
	e.intrude(o)
	e.contend(e.rival, []*operation{o}, 2*time.Second)
	time.Sleep(between(e.rng, e.plan.timeout(), e.plan.largestTTL()))
	e.servesNewProcess(e.bystander, "free", time.Until(votes))
	e.returnsToLoss(o)
}
