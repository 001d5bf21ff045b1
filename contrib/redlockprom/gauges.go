package redlockprom

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// nodeMetric is exported for each node of the Locker.
type nodeMetric struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(redlock.NodeStats) float64
}

func node(name, help string, kind prometheus.ValueType, value func(redlock.NodeStats) float64) nodeMetric {
	return nodeMetric{prometheus.NewDesc("redlock_node_"+name, help, []string{"node"}, nil), kind, value}
}

var (
	heldDesc    = prometheus.NewDesc("redlock_held", "Locks held now.", nil, nil)
	waitingDesc = prometheus.NewDesc("redlock_waiting", "Callers waiting now.", nil, nil)
	keyHeldDesc = prometheus.NewDesc("redlock_key_held", "Locks held now, by key.", []string{"key"}, nil)
	errorDesc   = prometheus.NewDesc("redlock_node_error", "1 while the node cannot be used, with the cause.",
		[]string{"node", "cause"}, nil)
	oldestDesc = prometheus.NewDesc("redlock_oldest_held_seconds", "Age of the oldest lock held now.",
		[]string{"key", "leader"}, nil)

	gauge, total = prometheus.GaugeValue, prometheus.CounterValue
	nodeMetrics  = []nodeMetric{
		node("up", "1 if the node can be used now.", gauge, isUp),
		node("round_trip_seconds", "Smoothed round trip.", gauge, roundTrip),
		node("queued", "Calls waiting for the node.", gauge, queued),
		node("debts", "Releases owed to the node.", gauge, debts),
		node("restarts_total", "Restarts noticed.", total, restarts),
		node("polling", "1 if the node cannot wake waiters, so they poll.", gauge, isPolling),
		node("unguarded", "1 if the node votes without telling a run_id, as with GuardOff.", gauge, isUnguarded),
		node("no_sentinel", "1 if no Sentinel names the primary.", gauge, hasNoSentinel),
		node("primaries_down", "Primaries of a Cluster that cannot be used now.", gauge, primariesDown),
	}
)

func roundTrip(s redlock.NodeStats) float64 { return s.RoundTrip.Seconds() }
func queued(s redlock.NodeStats) float64    { return float64(s.Queued) }
func debts(s redlock.NodeStats) float64     { return float64(s.Debts) }
func restarts(s redlock.NodeStats) float64  { return float64(s.Restarts) }

func primariesDown(s redlock.NodeStats) float64 { return float64(s.PrimariesDown) }

func isUp(s redlock.NodeStats) float64          { return oneIf(s.Up) }
func isPolling(s redlock.NodeStats) float64     { return oneIf(s.Polling != "") }
func isUnguarded(s redlock.NodeStats) float64   { return oneIf(s.Unguarded != "") }
func hasNoSentinel(s redlock.NodeStats) float64 { return oneIf(s.NoSentinel != "") }

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

func (c *Collector) collectors() []prometheus.Collector {
	return []prometheus.Collector{c.attempts, c.waits, c.holds, c.renewals, c.lost, c.scheduled, c.withheld, c.paid}
}

// Describe is for prometheus.
func (c *Collector) Describe(descs chan<- *prometheus.Desc) {
	for _, inner := range c.collectors() {
		inner.Describe(descs)
	}
	descs <- heldDesc
	descs <- waitingDesc
	descs <- keyHeldDesc
	descs <- oldestDesc
	descs <- errorDesc
	for _, m := range nodeMetrics {
		descs <- m.desc
	}
}

// Collect is for prometheus. It does no I/O.
func (c *Collector) Collect(metrics chan<- prometheus.Metric) {
	for _, inner := range c.collectors() {
		inner.Collect(metrics)
	}
	l := c.locker.Load()
	if l == nil {
		return
	}
	stats := l.Stats()
	metrics <- prometheus.MustNewConstMetric(heldDesc, prometheus.GaugeValue, float64(stats.Holding))
	metrics <- prometheus.MustNewConstMetric(waitingDesc, prometheus.GaugeValue, float64(stats.Waiting))
	for label, held := range c.heldByLabel(l, stats.Holding) {
		if c.label != nil {
			metrics <- prometheus.MustNewConstMetric(keyHeldDesc, gauge, float64(held.count), label)
		}
		metrics <- prometheus.MustNewConstMetric(oldestDesc, gauge, held.oldestLeader.Seconds(), label, "true")
		metrics <- prometheus.MustNewConstMetric(oldestDesc, gauge, held.oldestOther.Seconds(), label, "false")
	}
	for _, s := range stats.Nodes {
		if !s.Up {
			metrics <- prometheus.MustNewConstMetric(errorDesc, gauge, 1, s.Node, s.Cause())
		}
		for _, m := range nodeMetrics {
			metrics <- prometheus.MustNewConstMetric(m.desc, m.kind, m.value(s), s.Node)
		}
	}
}

// heldLocks sums up the held locks that have one label. An age is 0 if there is no such lock.
type heldLocks struct {
	count                     int
	oldestLeader, oldestOther time.Duration
}

// heldByLabel has an entry for each label so far, so that a standby reports 0. Without KeyLabel, the only label is "".
// holding is from the Locker's Stats.
func (c *Collector) heldByLabel(l *redlock.Locker, holding int) map[string]heldLocks {
	held := make(map[string]heldLocks)
	if c.label == nil {
		held[""] = heldLocks{}
	}
	for label := range c.labels.known.Range {
		held[label.(string)] = heldLocks{}
	}
	if holding == 0 { // a zero Locker ends here too
		return held
	}
	if c.label == nil {
		leader, other := dropin.OldestAges(l)
		held[""] = heldLocks{holding, leader, other}
		return held
	}
	dropin.EachHeld(l, func(key string, age time.Duration, leads bool) {
		label := c.keyOf(key)
		sum := held[label]
		sum.count++
		if leads {
			sum.oldestLeader = max(sum.oldestLeader, age)
		} else {
			sum.oldestOther = max(sum.oldestOther, age)
		}
		held[label] = sum
	})
	return held
}
