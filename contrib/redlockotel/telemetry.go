package redlockotel

import (
	"context"
	"errors"
	"strings"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlock-go/redlock"
)

const scope = "github.com/redlock-go/redlock/contrib/redlockotel"

// Telemetry makes spans and metrics of one Locker. It is safe for concurrent use.
type Telemetry struct {
	tracers    trace.TracerProvider
	meters     metric.MeterProvider
	attributes []attribute.KeyValue
	label      func(key string) string
	roots      bool

	spans   spans
	metrics *metrics

	mu      sync.Mutex
	watched metric.Registration // nil: no Locker is watched
}

// Option sets up a Telemetry.
type Option func(*Telemetry)

// WithTracerProvider sets where spans go (default: the global provider).
func WithTracerProvider(p trace.TracerProvider) Option {
	return func(t *Telemetry) { t.tracers = p }
}

// WithMeterProvider sets where metrics go (default: the global provider).
func WithMeterProvider(p metric.MeterProvider) Option { return func(t *Telemetry) { t.meters = p } }

// WithAttributes adds attributes to all spans and metrics. If a process has several Lockers, give
// each one of its own, "locker" for instance. Otherwise their gauges replace each other.
func WithAttributes(attributes ...attribute.KeyValue) Option {
	own := make([]attribute.KeyValue, len(attributes))
	for i, a := range attributes {
		own[i] = cloneAttribute(a)
	}
	return func(t *Telemetry) { t.attributes = append(t.attributes, own...) }
}

// cloneAttribute copies the strings of an attribute, whose bytes the caller may reuse.
func cloneAttribute(a attribute.KeyValue) attribute.KeyValue {
	key := attribute.Key(strings.Clone(string(a.Key)))
	switch a.Value.Type() {
	case attribute.STRING:
		return key.String(strings.Clone(a.Value.AsString()))
	case attribute.STRINGSLICE:
		values := a.Value.AsStringSlice()
		for i, value := range values {
			values[i] = strings.Clone(value)
		}
		return key.StringSlice(values)
	}
	return attribute.KeyValue{Key: key, Value: a.Value}
}

// WithRootSpans also makes spans for calls without a span in their ctx. Each begins a new trace.
func WithRootSpans() Option { return func(t *Telemetry) { t.roots = true } }

// KeyLabel gives metrics the attribute key with the value f(key), for instance "order" for
// "order:4711". Each value is a separate time series, so f should return few. After 100 values all
// new ones become "other". Spans always have the whole key. Each collection calls f for each
// held lock, so it should be fast.
func KeyLabel(f func(key string) string) Option { return func(t *Telemetry) { t.label = f } }

// New makes a Telemetry. It fails if the provider refuses an instrument.
func New(opts ...Option) (*Telemetry, error) {
	t := &Telemetry{tracers: otel.GetTracerProvider(), meters: otel.GetMeterProvider()}
	for _, opt := range opts {
		opt(t)
	}
	var err error
	t.spans = spans{t.tracers.Tracer(scope), t.attributes, t.roots}
	t.metrics, err = newMetrics(t.meters.Meter(scope), t.attributes, t.label)
	return t, err
}

// String returns the name of the type, so that printing reads no field that may be changing.
func (*Telemetry) String() string { return "redlockotel.Telemetry" }

// Watch sets the Locker of the gauges. Call it again after you replaced the Locker, and with nil
// after you closed it for good. It fails if the provider refuses an instrument.
func (t *Telemetry) Watch(l *redlock.Locker) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var err error
	if t.watched != nil {
		err = t.watched.Unregister()
		t.watched = nil
	}
	if l != nil && err == nil {
		t.watched, err = t.metrics.watch(t.meters.Meter(scope), l)
	}
	return err
}

// Trace returns the functions for redlock.WithTrace.
func (t *Telemetry) Trace() *redlock.Trace {
	s, m := t.spans, t.metrics
	return &redlock.Trace{
		AttemptDone: func(ctx context.Context, a redlock.AttemptInfo) {
			s.past(ctx, "redlock.acquire", a.Key, a.Elapsed, a.Err)
			m.attempts.record(ctx, resultOfAttempt(a.Err), m.keyOf(a.Key), a.Elapsed)
		},
		Waited: func(ctx context.Context, w redlock.WaitedInfo) {
			s.past(ctx, "redlock.wait", w.Key, w.Elapsed, w.Err, attribute.Bool("redlock.woken", w.Woken))
			m.waits.record(ctx, resultOf(w.Err), m.keyOf(w.Key), w.Elapsed)
		},
		Renewed: func(ctx context.Context, r redlock.RenewalInfo) {
			s.past(ctx, "redlock.renew", r.Key, r.Elapsed, r.Err)
			if endedByHolder(r.Err) {
				return
			}
			result := "renewed"
			if r.Err != nil {
				result = "failed"
			}
			m.renewals.Add(ctx, 1, m.with(attribute.String("result", result), keyed(m.keyOf(r.Key))))
		},
		Released: func(ctx context.Context, r redlock.ReleaseInfo) {
			s.past(ctx, "redlock.release", r.Key, r.Elapsed, r.Err)
			m.holds.record(ctx, endOf(r.Err), m.keyOf(r.Key), r.Held)
		},
		Lost: func(ctx context.Context, key string, err error) {
			s.past(ctx, "redlock.lost", key, 0, err)
			m.lost.Add(ctx, 1, m.with(keyed(m.keyOf(key))))
		},
		ScheduledDone: func(ctx context.Context, job redlock.ScheduledInfo) {
			result := "missed"
			if job.Err == nil || errors.Is(job.Err, redlock.ErrHeld) {
				result = results[resultOf(job.Err)]
			}
			m.scheduled.Add(ctx, 1, m.with(attribute.String("result", result), keyed(m.keyOf(job.Key))))
		},
		VoteWithheld: func(node, _ string, _ error) {
			m.withheld.Add(context.Background(), 1, m.with(attribute.String("node", node)))
		},
		DebtPaid: func(node, _ string) { m.paid.Add(context.Background(), 1, m.with(attribute.String("node", node))) },
	}
}

// The values of the attribute result.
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
