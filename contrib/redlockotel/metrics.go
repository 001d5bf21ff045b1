package redlockotel

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// metrics has the instruments of a Telemetry.
type metrics struct {
	attributes             []attribute.KeyValue // of all measurements
	label                  func(key string) string
	labels                 labels
	attempts, waits, holds histogram
	renewals, lost         metric.Int64Counter
	scheduled              metric.Int64Counter
	withheld, paid         metric.Int64Counter
}

func newMetrics(meter metric.Meter, attributes []attribute.KeyValue, label func(string) string) (*metrics, error) {
	m := &metrics{attributes: attributes, label: label}
	var errs []error
	durations := func(name, what string, results []string, buckets ...float64) histogram {
		h, err := meter.Float64Histogram(name, metric.WithDescription(what), metric.WithUnit("s"),
			metric.WithExplicitBucketBoundaries(buckets...))
		errs = append(errs, err)
		return newHistogram(m, h, results)
	}
	count := func(name, what string) metric.Int64Counter {
		c, err := meter.Int64Counter(name, metric.WithDescription(what))
		errs = append(errs, err)
		return c
	}
	short := []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
	long := []float64{.001, .01, .1, 1, 10, 60, 600, 3600, 36000}
	m.attempts = durations("redlock.attempt.duration", "Time of one attempt to acquire.", results, short...)
	m.waits = durations("redlock.wait.duration", "Time of an Acquire that had to wait.", results, short...)
	m.holds = durations("redlock.hold.duration", "Time from acquire to release.", ends, long...)
	m.renewals = count("redlock.renewals", "Renewals, by hand or automatic.")
	m.lost = count("redlock.lost", "Lost locks.")
	m.scheduled = count("redlock.scheduled", "Starts of scheduled jobs.")
	m.withheld = count("redlock.votes_withheld", "Votes not counted by the restart guard.")
	m.paid = count("redlock.debts_paid", "Releases delivered late.")
	if err := errors.Join(errs...); err != nil || label != nil {
		return m, err
	}
	m.begin("")
	return m, nil
}

// begin makes the counters of the alert rules with 0. Otherwise the first loss would be no
// increase.
func (m *metrics) begin(key string) {
	m.lost.Add(context.Background(), 0, m.with(keyed(key)))
	m.renewals.Add(context.Background(), 0, m.with(attribute.String("result", "failed"), keyed(key)))
}

func (m *metrics) keyOf(key string) string {
	if m.label == nil {
		return ""
	}
	return m.labels.bounded(m.label(key), m.begin)
}

// keyed returns the attribute key, without a name for "".
func keyed(key string) attribute.KeyValue {
	if key == "" {
		return attribute.KeyValue{}
	}
	return attribute.String("key", key)
}

// with makes the attributes of a measurement. It leaves out attributes without a name.
func (m *metrics) with(more ...attribute.KeyValue) metric.MeasurementOption {
	all := append(more, m.attributes...)
	all = slices.DeleteFunc(all, func(a attribute.KeyValue) bool { return !a.Valid() })
	return metric.WithAttributeSet(attribute.NewSet(all...))
}

// histogram is one with the attributes result and key.
type histogram struct {
	metric.Float64Histogram
	metrics *metrics
	results []string
	keyless [][]metric.RecordOption // by result, for the key "": made once
}

func newHistogram(m *metrics, h metric.Float64Histogram, results []string) histogram {
	made := histogram{Float64Histogram: h, metrics: m, results: results}
	for _, result := range results {
		made.keyless = append(made.keyless, []metric.RecordOption{m.with(attribute.String("result", result))})
	}
	return made
}

func (h *histogram) record(ctx context.Context, result int, key string, d time.Duration) {
	if key == "" {
		h.Record(ctx, d.Seconds(), h.keyless[result]...)
		return
	}
	h.Record(ctx, d.Seconds(), h.metrics.with(attribute.String("result", h.results[result]), keyed(key)))
}

// watch reports the state of a locker whenever metrics are read.
func (m *metrics) watch(meter metric.Meter, l *redlock.Locker) (metric.Registration, error) {
	var errs []error
	gauge := func(name, what string) metric.Int64ObservableGauge {
		g, err := meter.Int64ObservableGauge(name, metric.WithDescription(what))
		errs = append(errs, err)
		return g
	}
	seconds := func(name, what string) metric.Float64ObservableGauge {
		g, err := meter.Float64ObservableGauge(name, metric.WithDescription(what), metric.WithUnit("s"))
		errs = append(errs, err)
		return g
	}
	held := gauge("redlock.held", "Locks held now.")
	waiting := gauge("redlock.waiting", "Callers waiting now.")
	keyHeld := gauge("redlock.key.held", "Locks held now, by key.")
	oldest := seconds("redlock.oldest_held", "Age of the oldest lock held now.")
	failing := gauge("redlock.node.error", "1 while the node cannot be used, with the cause.")
	up := gauge("redlock.node.up", "1 if the node can be used now.")
	queued := gauge("redlock.node.queued", "Calls waiting for the node.")
	debts := gauge("redlock.node.debts", "Releases owed to the node.")
	polling := gauge("redlock.node.polling", "1 if the node cannot wake waiters, so they poll.")
	unguarded := gauge("redlock.node.unguarded", "1 if the node votes without telling a run_id, as with GuardOff.")
	noSentinel := gauge("redlock.node.no_sentinel", "1 if no Sentinel names the primary.")
	primariesDown := gauge("redlock.node.primaries_down", "Primaries of a Cluster that cannot be used now.")
	restarts, err := meter.Int64ObservableCounter("redlock.node.restarts", metric.WithDescription("Restarts noticed."))
	errs = append(errs, err)
	trip := seconds("redlock.node.round_trip", "Smoothed round trip.")
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	for _, n := range l.Stats().Nodes {
		at := m.with(attribute.String("node", n.Node))
		m.withheld.Add(context.Background(), 0, at)
		m.paid.Add(context.Background(), 0, at)
	}
	all := m.with()
	return meter.RegisterCallback(func(_ context.Context, o metric.Observer) error {
		stats := l.Stats()
		o.ObserveInt64(held, int64(stats.Holding), all)
		o.ObserveInt64(waiting, int64(stats.Waiting), all)
		m.observeHeld(o, m.heldByLabel(l, stats.Holding), keyHeld, oldest)
		for _, n := range stats.Nodes {
			if !n.Up {
				o.ObserveInt64(failing, 1, m.with(attribute.String("node", n.Node), attribute.String("cause", n.Cause())))
			}
			at := m.with(attribute.String("node", n.Node))
			o.ObserveInt64(up, oneIf(n.Up), at)
			o.ObserveInt64(polling, oneIf(n.Polling != ""), at)
			o.ObserveInt64(unguarded, oneIf(n.Unguarded != ""), at)
			o.ObserveInt64(noSentinel, oneIf(n.NoSentinel != ""), at)
			o.ObserveInt64(primariesDown, int64(n.PrimariesDown), at)
			o.ObserveInt64(queued, int64(n.Queued), at)
			o.ObserveInt64(debts, int64(n.Debts), at)
			o.ObserveInt64(restarts, int64(n.Restarts), at)
			o.ObserveFloat64(trip, n.RoundTrip.Seconds(), at)
		}
		return nil
	}, held, waiting, keyHeld, oldest, failing, up, polling, unguarded, noSentinel, primariesDown, queued, debts, restarts, trip)
}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

func (m *metrics) observeHeld(
	o metric.Observer, byLabel map[string]heldLocks, count metric.Int64Observable, age metric.Float64Observable,
) {
	for label, held := range byLabel {
		if m.label != nil {
			o.ObserveInt64(count, int64(held.count), m.with(keyed(label)))
		}
		o.ObserveFloat64(age, held.oldestLeader.Seconds(), m.with(keyed(label), attribute.Bool("leader", true)))
		o.ObserveFloat64(age, held.oldestOther.Seconds(), m.with(keyed(label), attribute.Bool("leader", false)))
	}
}

// heldLocks sums up the held locks that have one label. An age is 0 if there is no such lock.
type heldLocks struct {
	count                     int
	oldestLeader, oldestOther time.Duration
}

// heldByLabel has an entry for each label so far, so that a standby reports 0. Without KeyLabel, the only label is "".
// holding is from the Locker's Stats.
func (m *metrics) heldByLabel(l *redlock.Locker, holding int) map[string]heldLocks {
	held := make(map[string]heldLocks)
	if m.label == nil {
		held[""] = heldLocks{}
	}
	for label := range m.labels.known.Range {
		held[label.(string)] = heldLocks{}
	}
	if holding == 0 { // a zero Locker ends here too
		return held
	}
	if m.label == nil {
		leader, other := dropin.OldestAges(l)
		held[""] = heldLocks{holding, leader, other}
		return held
	}
	dropin.EachHeld(l, func(key string, age time.Duration, leads bool) {
		label := m.keyOf(key)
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
