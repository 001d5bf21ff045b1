package redlockprom

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/redlock-go/redlock"
)

// Collector is a prometheus.Collector for one Locker. It is safe for concurrent use.
type Collector struct {
	label  func(key string) string
	labels labels
	locker atomic.Pointer[redlock.Locker]

	attempts, waits, holds *histogram
	renewals, lost         *prometheus.CounterVec
	scheduled              *prometheus.CounterVec
	withheld, paid         *prometheus.CounterVec
}

// Option sets up a Collector.
type Option func(*Collector)

// KeyLabel sets the label key to f(key), for instance to "order" for "order:4711". Prometheus keeps
// separate time series for each value, so f should return few. After 100 values all new ones become
// "other". Each acquire calls f, as does each scrape for each held lock, so it should be fast.
func KeyLabel(f func(key string) string) Option { return func(c *Collector) { c.label = f } }

// New makes a Collector. It has no gauges before Watch.
func New(opts ...Option) *Collector {
	short := []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
	long := []float64{.001, .01, .1, 1, 10, 60, 600, 3600, 36000}
	c := &Collector{
		attempts:  newHistogram("redlock_attempt_duration_seconds", "Time of one attempt to acquire.", short, results),
		waits:     newHistogram("redlock_wait_duration_seconds", "Time of an Acquire that had to wait.", short, results),
		holds:     newHistogram("redlock_hold_duration_seconds", "Time from acquire to release.", long, ends),
		renewals:  counter("redlock_renewals_total", "Renewals, by hand or automatic.", "result", "key"),
		lost:      counter("redlock_lost_total", "Lost locks.", "key"),
		scheduled: counter("redlock_scheduled_total", "Starts of scheduled jobs.", "result", "key"),
		withheld:  counter("redlock_votes_withheld_total", "Votes not counted by the restart guard.", "node"),
		paid:      counter("redlock_debts_paid_total", "Releases delivered late.", "node"),
	}
	for _, opt := range opts {
		opt(c)
	}
	if c.label == nil {
		c.begin("")
	}
	return c
}

func counter(name, help string, labels ...string) *prometheus.CounterVec {
	return prometheus.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
}

// begin makes the series of failures with 0. Otherwise the first would not be an increase.
func (c *Collector) begin(key string) {
	c.attempts.WithLabelValues("no_quorum", key)
	c.waits.WithLabelValues("no_quorum", key)
	c.holds.WithLabelValues("lost", key)
	c.holds.WithLabelValues("unconfirmed", key)
	c.lost.WithLabelValues(key)
	c.renewals.WithLabelValues("failed", key)
}

// String returns the name of the type, so that printing reads no field that may be changing.
func (*Collector) String() string { return "redlockprom.Collector" }

// Watch sets the Locker of the gauges. Call it again after you replaced the Locker, and with nil
// after you closed it for good.
func (c *Collector) Watch(l *redlock.Locker) {
	c.locker.Store(l)
	if l == nil {
		return
	}
	for _, n := range l.Stats().Nodes {
		c.withheld.WithLabelValues(n.Node)
		c.paid.WithLabelValues(n.Node)
	}
}

// Trace returns the functions for redlock.WithTrace.
func (c *Collector) Trace() *redlock.Trace {
	return &redlock.Trace{
		AttemptDone: func(_ context.Context, a redlock.AttemptInfo) {
			c.attempts.observe(resultOfAttempt(a.Err), c.keyOf(a.Key), a.Elapsed)
		},
		ScheduledDone: func(_ context.Context, s redlock.ScheduledInfo) {
			c.scheduled.WithLabelValues(resultOfJob(s.Err), c.keyOf(s.Key)).Inc()
		},
		Waited: func(_ context.Context, w redlock.WaitedInfo) {
			c.waits.observe(resultOf(w.Err), c.keyOf(w.Key), w.Elapsed)
		},
		Released: func(_ context.Context, r redlock.ReleaseInfo) {
			c.holds.observe(endOf(r.Err), c.keyOf(r.Key), r.Held)
		},
		Renewed: func(_ context.Context, r redlock.RenewalInfo) {
			if endedByHolder(r.Err) {
				return
			}
			result := "renewed"
			if r.Err != nil {
				result = "failed"
			}
			c.renewals.WithLabelValues(result, c.keyOf(r.Key)).Inc()
		},
		Lost:         func(_ context.Context, key string, _ error) { c.lost.WithLabelValues(c.keyOf(key)).Inc() },
		VoteWithheld: func(node, _ string, _ error) { c.withheld.WithLabelValues(node).Inc() },
		DebtPaid:     func(node, _ string) { c.paid.WithLabelValues(node).Inc() },
	}
}

func (c *Collector) keyOf(key string) string {
	if c.label == nil {
		return ""
	}
	return c.labels.bounded(c.label(key), c.begin)
}

// The values of the label result.
var (
	results = []string{"acquired", "held", "no_quorum", "canceled"}
	ends    = []string{"released", "lost", "unconfirmed"}
)

// resultOfAttempt is resultOf, but an attempt that the caller's deadline cut short says nothing about
// the nodes.
func resultOfAttempt(err error) int {
	if errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, redlock.ErrHeld) {
		return 3
	}
	return resultOf(err)
}

func resultOf(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, redlock.ErrHeld):
		return 1
	case errors.Is(err, context.Canceled), errors.Is(err, redlock.ErrClosed): // not the fault of the nodes
		return 3
	default:
		return 2
	}
}

func resultOfJob(err error) string {
	switch {
	case err == nil:
		return "acquired"
	case errors.Is(err, redlock.ErrHeld):
		return "held"
	default:
		return "missed"
	}
}

// endedByHolder reports whether a renewal was cut short by a release, or by its ctx.
func endedByHolder(err error) bool {
	return errors.Is(err, redlock.ErrReleased) || errors.Is(err, context.Canceled)
}

func endOf(err error) int {
	switch {
	case err == nil:
		return 0
	case errors.Is(err, redlock.ErrLost):
		return 1
	default:
		return 2
	}
}

// histogram is one with the labels result and key.
type histogram struct {
	*prometheus.HistogramVec
	results []string
	keyless []prometheus.Observer // by result, for the key "": saves a look into maps
}

func newHistogram(name, help string, buckets []float64, results []string) *histogram {
	h := &histogram{results: results, HistogramVec: prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: name, Help: help, Buckets: buckets,
		NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 160,
		NativeHistogramMinResetDuration: time.Hour,
	}, []string{"result", "key"})}
	for _, result := range results {
		h.keyless = append(h.keyless, h.WithLabelValues(result, ""))
	}
	return h
}

func (h *histogram) observe(result int, key string, d time.Duration) {
	o := h.keyless[result]
	if key != "" {
		o = h.WithLabelValues(h.results[result], key)
	}
	o.Observe(d.Seconds())
}
