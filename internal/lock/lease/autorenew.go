package lease

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/pacer"
	"github.com/redlock-go/redlock/internal/wire"
)

// planRenewal sets the time of the next automatic renewal, after a round that began at start has set the TTL.
// The caller holds l.mu.
func (l *Lease) planRenewal(start clock.Instant, ttl time.Duration) {
	validity := l.table.cfg.Drift.Until(start, ttl).Since(start)
	l.renewal.next = start.Add(renewalDelay(validity, l.nodes.Chance.Float64("")))
}

// renewalDelay returns the time to the next automatic renewal, which is between 0.4 and 0.5 of the validity. random,
// in [0, 1), keeps leases from renewing in step.
func renewalDelay(validity time.Duration, random float64) time.Duration {
	return validity/2 - time.Duration(random*float64(validity/10))
}

func (s *renewalState) isPlanned() bool { return s.auto && !s.final && !s.running && !s.queued }

// isDue reports whether an automatic renewal should begin. The caller holds l.mu.
func (l *Lease) isDue(now clock.Instant) bool {
	return l.stage == held && l.renewal.isPlanned() && l.renewal.next.Over(now)
}

// autoRenew runs an automatic renewal once the pacer, which limits the renewals in flight, has admitted it. If a call of
// Renew has set a longer TTL than the lease's own, autoRenew keeps what is left of the longer TTL.
func (l *Lease) autoRenew() {
	if l.nodes.Enter() { // so that Close waits for the renewal
		defer l.nodes.Leave()
	}
	l.mu.Lock()
	now := l.nodes.Now()
	l.leavePacer()
	l.checkTime(now)
	if !l.isDue(now) { // the lease has ended, or a call of Renew came first
		l.mu.Unlock()
		l.table.renewals.Done(pacer.Ending{})
		return
	}
	l.renewal.running = true
	late := now.Since(l.renewal.next)
	ttl := max(l.ttl, l.table.cfg.Drift.TTLFor(l.until.Left(now)))
	values := l.holder.values
	l.mu.Unlock()

	begin := l.nodes.Pulse.Now()
	result := l.renew(values, ttl, 0)      // the pacer admits the next try
	elapsed := l.nodes.Pulse.Now() - begin // fewer renewals at a time would not shorten the scheduling delays of a busy process
	l.table.renewals.Done(pacer.Ending{
		Start: now, Elapsed: elapsed, Timeout: l.nodes.TimeoutFor(ttl),
		Won: result.Err == nil, Failed: result.Err != nil && l.Err() == nil,
		IsLocal: result.Err != nil && l.table.mayFailByShard(),
	})
	result.Late = late
	l.table.cfg.Observer.RenewalDone(values, result)
}

// mayFailByShard reports whether a failed renewal may be due to one shard of a Cluster, rather than to a general outage.
// That is so if a quorum of the nodes works for at least some keys, and one of those nodes is a Cluster.
func (t *Table) mayFailByShard() bool {
	up, hasCluster := 0, false
	for _, n := range t.nodes.All() {
		if refusal := n.Refusal(); !n.IsDown() && (refusal == nil || wire.IsAboutKey(refusal)) {
			up++
			hasCluster = hasCluster || n.IsCluster()
		}
	}
	return hasCluster && up >= t.nodes.Quorum
}

// rank returns the lease's sort key in the queue of due renewals, normally the end of its validity. In a Cluster, each failed
// renewal moves the lease further back. Otherwise the leases on a failing primary, which expire first and keep retrying,
// would keep those on other shards from being renewed. That also holds if the Cluster seems to refuse everything, since one
// shard's refusals can make it look so. The caller holds l.mu.
func (l *Lease) rank() clock.Instant {
	const steps = 8 // each failure moves the lease back by ttl/steps
	isLiveCluster := func(n *nodeset.Node) bool { return n.IsCluster() && !n.IsDown() }
	if l.renewal.failures == 0 || !slices.ContainsFunc(l.nodes.All(), isLiveCluster) {
		return l.until
	}
	return l.until.Add(l.ttl / steps * time.Duration(min(l.renewal.failures, 2*steps)))
}

// leavePacer takes the lease out of the queue of due renewals. The caller holds l.mu.
func (l *Lease) leavePacer() {
	if l.renewal.queued {
		l.renewal.queued = false
		l.table.renewals.Leave(l)
	}
}
