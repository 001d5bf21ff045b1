package redlockotel

import (
	"context"
	"log/slog"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/extra/redisotel/v9"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/borrow"
	"github.com/redlock-go/redlock/redlocktest"
)

const ttl = 10 * time.Second

// lab is a telemetry whose spans and metrics can be looked at.
type lab struct {
	*Telemetry
	tracers *trace.TracerProvider
	spans   *tracetest.SpanRecorder
	meters  *metric.MeterProvider
	reader  *metric.ManualReader
}

func newLab(t *testing.T, opts ...Option) *lab {
	b := &lab{spans: tracetest.NewSpanRecorder(), reader: metric.NewManualReader()}
	b.tracers = trace.NewTracerProvider(trace.WithSpanProcessor(b.spans))
	b.meters = metric.NewMeterProvider(metric.WithReader(b.reader))
	made, err := New(append(opts, WithTracerProvider(b.tracers), WithMeterProvider(b.meters))...)
	require.NoError(t, err)
	b.Telemetry = made
	return b
}

func (b *lab) names(parent string) (names []string) {
	ids := make(map[string]string)
	for _, s := range b.spans.Started() {
		ids[s.SpanContext().SpanID().String()] = s.Name()
	}
	for _, s := range b.spans.Ended() {
		if ids[s.Parent().SpanID().String()] == parent {
			names = append(names, s.Name())
		}
	}
	return names
}

// sum adds up the values of a metric of whole numbers.
func (b *lab) sum(t *testing.T, name string) (total int64) {
	t.Helper()
	for _, value := range b.values(t, name) {
		total += value
	}
	return total
}

// values returns the series of a gauge or a counter by their attributes, rounded to whole numbers.
func (b *lab) values(t *testing.T, name string) map[string]int64 {
	t.Helper()
	values := make(map[string]int64)
	var data metricdata.ResourceMetrics
	require.NoError(t, b.reader.Collect(t.Context(), &data))
	for _, scope := range data.ScopeMetrics {
		for _, m := range scope.Metrics {
			if m.Name != name {
				continue
			}
			var points []metricdata.DataPoint[int64]
			switch d := m.Data.(type) {
			case metricdata.Gauge[int64]:
				points = d.DataPoints
			case metricdata.Sum[int64]:
				points = d.DataPoints
			case metricdata.Gauge[float64]:
				for _, p := range d.DataPoints {
					points = append(points, metricdata.DataPoint[int64]{Attributes: p.Attributes, Value: int64(math.Round(p.Value))})
				}
			}
			for _, p := range points {
				values[p.Attributes.Encoded(attribute.DefaultEncoder())] = p.Value
			}
		}
	}
	return values
}

func TestSpansAreChildrenOfTheCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t)
		nodes := redlocktest.Nodes(t, 3)
		l := nodes.Locker(redlock.WithTrace(b.Trace()))
		ctx, span := b.tracers.Tracer("test").Start(t.Context(), "caller")
		lock, err := l.TryAcquire(ctx, "orders", ttl)
		require.NoError(t, err)
		require.NoError(t, lock.Renew(ctx, ttl))
		time.AfterFunc(time.Second, func() { _ = lock.Release(context.WithoutCancel(ctx)) })
		_, err = l.Acquire(ctx, "orders", ttl, redlock.Wait(time.Minute))
		require.NoError(t, err)
		span.End()
		nodes.Hang()
		time.Sleep(2 * ttl)

		names := b.names("caller")
		slices.Sort(names)
		require.Equal(t, []string{
			"redlock.acquire", "redlock.lost", "redlock.release", "redlock.renew", "redlock.wait",
		}, slices.Compact(names))
		for _, s := range b.spans.Ended() {
			switch s.Name() {
			case "redlock.lost":
				require.Equal(t, codes.Error, s.Status().Code)
				require.Contains(t, s.Status().Description, "orders")
			case "redlock.wait":
				require.InDelta(t, time.Second, s.EndTime().Sub(s.StartTime()), float64(10*time.Millisecond))
				require.Contains(t, s.Attributes(), attribute.Bool("redlock.woken", true))
			default:
				require.Equal(t, codes.Unset, s.Status().Code, s.Name())
			}
		}
	})
}

func TestAWaitForANewServerIsNotAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, nodes := newLab(t), redlocktest.Nodes(t, 1)
		nodes.RestartEmpty()
		l := nodes.Locker(redlock.WithTrace(b.Trace()), redlock.WithLogger(slog.New(slog.DiscardHandler)))
		require.NoError(t, b.Watch(l))
		ctx, span := b.tracers.Tracer("test").Start(t.Context(), "caller")
		defer span.End()
		errs := make(chan error, 2)
		go func() { _, err := l.TryAcquire(ctx, "orders", ttl); errs <- err }()
		go func() { _, err := l.Acquire(ctx, "stock", ttl); errs <- err }()
		time.Sleep(ttl / 2)
		require.EqualValues(t, 2, b.sum(t, "redlock.waiting"))
		require.NoError(t, <-errs)
		require.NoError(t, <-errs)
		require.Zero(t, b.sum(t, "redlock.waiting"))

		require.ElementsMatch(t, []string{"redlock.acquire", "redlock.acquire", "redlock.wait"}, b.names("caller"))
		for _, s := range b.spans.Ended() {
			require.Equal(t, codes.Unset, s.Status().Code, s.Name())
			require.GreaterOrEqual(t, s.EndTime().Sub(s.StartTime()), ttl, s.Name())
		}
	})
}

func TestCallsWithoutASpanMakeNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t)
		l := redlocktest.Nodes(t, 3).Locker(redlock.WithTrace(b.Trace()))
		require.NoError(t, l.Do(t.Context(), "orders", ttl, func(context.Context, *redlock.Lock) error { return nil }))
		require.Empty(t, b.spans.Ended())
	})
}

func TestInstrumentedClientsGoOnWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t)
		clients := redlocktest.Nodes(t, 3).Clients()
		for _, c := range clients {
			require.NoError(t, redisotel.InstrumentTracing(c.(*redis.Client), redisotel.WithTracerProvider(b.tracers)))
		}
		l, err := redlock.New(clients, redlock.WithTrace(b.Trace()))
		require.NoError(t, err)
		defer l.Close()
		ctx, span := b.tracers.Tracer("test").Start(t.Context(), "caller")
		require.NoError(t, l.Do(ctx, "orders", ttl, func(context.Context, *redlock.Lock) error { return nil }))
		span.End()
		require.Equal(t, []string{"redlock.acquire", "redlock.release"}, b.names("caller"))
	})
}

func TestMetricsHaveTheNamesOfTheCollector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t, KeyLabel(func(string) string { return "kind" }))
		nodes := redlocktest.Nodes(t, 3)
		l := nodes.Locker(redlock.WithTrace(b.Trace()))
		require.NoError(t, b.Watch(l))
		lock, err := l.TryAcquire(t.Context(), "orders", ttl)
		require.NoError(t, err)
		require.NoError(t, lock.Renew(t.Context(), ttl))
		_, err = l.Acquire(t.Context(), "orders", ttl, redlock.Wait(time.Millisecond))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, lock.Release(t.Context()))
		_, err = l.TryAcquire(t.Context(), "orders", ttl)
		require.NoError(t, err)
		nodes[0].Restart()
		_, _ = l.TryAcquire(t.Context(), "others", ttl)
		nodes[1:].Hang()
		time.Sleep(2 * ttl)

		var data metricdata.ResourceMetrics
		require.NoError(t, b.reader.Collect(t.Context(), &data))
		found := make(map[string]bool)
		for _, m := range data.ScopeMetrics[0].Metrics {
			found[m.Name] = true
		}
		require.Subset(t, slices.Collect(maps.Keys(found)), []string{
			"redlock.attempt.duration", "redlock.wait.duration", "redlock.hold.duration",
			"redlock.renewals", "redlock.lost",
			"redlock.held", "redlock.waiting", "redlock.node.up", "redlock.node.queued", "redlock.node.debts",
			"redlock.node.restarts", "redlock.node.round_trip",
		})
		for _, m := range data.ScopeMetrics[0].Metrics {
			if m.Name == "redlock.hold.duration" {
				points := m.Data.(metricdata.Histogram[float64]).DataPoints
				require.Len(t, points, 1)
				require.Equal(t, "kind", points[0].Attributes.ToSlice()[0].Value.AsString())
			}
		}
	})
}

func TestRootSpansOnRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t, WithRootSpans(), WithAttributes(attribute.String("locker", "jobs")))
		l := redlocktest.Nodes(t, 3).Locker(redlock.WithTrace(b.Trace()))
		require.NoError(t, l.Do(t.Context(), "a\xff", ttl, func(context.Context, *redlock.Lock) error { return nil }))
		spans := b.spans.Ended()
		require.Len(t, spans, 2)
		require.NotEqual(t, spans[0].SpanContext().TraceID(), spans[1].SpanContext().TraceID())
		require.Contains(t, spans[0].Attributes(), attribute.String("locker", "jobs"))
		require.Contains(t, spans[0].Attributes(), attribute.String("redlock.key", "a\uFFFD"), "for exporters")
	})
}

func TestCallersThatAreNotSampledCostNoSpans(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t, WithRootSpans())
		l := redlocktest.Nodes(t, 3).Locker(redlock.WithTrace(b.Trace()))
		never := trace.NewTracerProvider(trace.WithSampler(trace.NeverSample()))
		ctx, span := never.Tracer("test").Start(t.Context(), "caller")
		defer span.End()
		require.NoError(t, l.Do(ctx, "orders", ttl, func(context.Context, *redlock.Lock) error { return nil }))
		require.Empty(t, b.spans.Ended())
	})
}

func TestTwoLockersAndOneThatIsMadeAnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t, WithAttributes(attribute.String("locker", "orders")))
		other, err := New(WithTracerProvider(b.tracers), WithMeterProvider(b.meters),
			WithAttributes(attribute.String("locker", "jobs")))
		require.NoError(t, err)
		nodes := redlocktest.Nodes(t, 3)
		hold := func(telemetry *Telemetry, key string) {
			l := nodes.Locker(redlock.WithTrace(telemetry.Trace()))
			require.NoError(t, telemetry.Watch(l))
			_, err := l.TryAcquire(t.Context(), key, ttl)
			require.NoError(t, err)
		}
		hold(b.Telemetry, "a")
		hold(other, "b")
		require.EqualValues(t, 2, b.sum(t, "redlock.held"))
		hold(b.Telemetry, "c")
		require.EqualValues(t, 2, b.sum(t, "redlock.held"), "the first Locker is no longer watched")
		require.NoError(t, b.Watch(nil))
		require.EqualValues(t, 1, b.sum(t, "redlock.held"))
	})
}

func TestGaugesShowHoldersAndTheCauseOfAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, nodes := newLab(t, KeyLabel(func(key string) string { return key })), redlocktest.Nodes(t, 1)
		l := nodes.Locker(redlock.WithTrace(b.Trace()))
		require.NoError(t, b.Watch(l))
		require.Equal(t, map[string]int64{"node=10.0.0.1:6379": 0}, b.values(t, "redlock.votes_withheld"))
		for _, key := range []string{"leader", "pool", "pool"} {
			_, err := l.TryAcquire(t.Context(), key, ttl, redlock.Permits(2))
			require.NoError(t, err)
		}
		require.Empty(t, b.values(t, "redlock.node.error"))

		nodes.Fail("WRONGPASS")
		_, err := l.Acquire(t.Context(), "standby", ttl, redlock.Wait(ttl/2))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Equal(t, map[string]int64{"key=leader": 1, "key=pool": 2, "key=standby": 0}, b.values(t, "redlock.key.held"))
		require.Equal(t, map[string]int64{"cause=auth,node=10.0.0.1:6379": 1}, b.values(t, "redlock.node.error"))
	})
}

func TestAgesTellLeadersFromOtherHolders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain, labelled := newLab(t), newLab(t, KeyLabel(func(key string) string { return strings.TrimRight(key, "12") }))
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(redlock.JoinTraces(plain.Trace(), labelled.Trace())))
		require.NoError(t, plain.Watch(l))
		require.NoError(t, labelled.Watch(l))
		require.Equal(t, map[string]int64{"leader=true": 0, "leader=false": 0}, plain.values(t, "redlock.oldest_held"))

		hang := func(ctx context.Context, _ *redlock.Lock) error { <-ctx.Done(); return nil }
		go func() { _ = l.Lead(t.Context(), "dispatcher", ttl, hang) }()
		for _, key := range []string{"import1", "import2"} {
			time.Sleep(time.Minute)
			go func() { _ = l.Do(t.Context(), key, ttl, hang) }()
		}
		time.Sleep(time.Minute)
		require.Equal(t, map[string]int64{"leader=true": 180, "leader=false": 120}, plain.values(t, "redlock.oldest_held"))
		require.Empty(t, plain.values(t, "redlock.key.held"), "it needs KeyLabel")
		require.Equal(t, map[string]int64{
			"key=dispatcher,leader=true": 180, "key=dispatcher,leader=false": 0,
			"key=import,leader=true": 0, "key=import,leader=false": 120,
		}, labelled.values(t, "redlock.oldest_held"))
	})
}

func TestGaugesShowWhatWouldGoUnnoticed(t *testing.T) {
	node := miniredis.RunT(t)
	node.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) bool {
		refuses := command == "SUBSCRIBE" // and miniredis tells no run_id
		if refuses {
			peer.WriteError("ERR unknown command '" + command + "'")
		}
		return refuses
	})
	require.NoError(t, node.Set("key", "web1/"+strings.Repeat("A", 22)))
	for url, want := range map[string][]string{
		node.Addr(): {"polling", "unguarded"},
		"redis+sentinel://" + miniredis.RunT(t).Addr() + "?master_name=m": {"no_sentinel"},
	} {
		l, err := redlock.Open([]string{url})
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		b := newLab(t)
		require.NoError(t, b.Watch(l))
		require.EventuallyWithT(t, func(collect *assert.CollectT) {
			_, _ = l.Acquire(t.Context(), "key", ttl, redlock.Wait(50*time.Millisecond))
			var raised []string
			for _, gauge := range []string{"no_sentinel", "polling", "unguarded"} {
				if b.sum(t, "redlock.node."+gauge) == 1 {
					raised = append(raised, gauge)
				}
			}
			assert.Equal(collect, want, raised)
		}, time.Minute, time.Millisecond)
	}
}

func TestAClustersPrimariesThatAreDownAreCounted(t *testing.T) {
	dead := miniredis.RunT(t)
	slots := []redis.ClusterSlot{
		{End: 99, Nodes: []redis.ClusterNode{{Addr: miniredis.RunT(t).Addr()}}},
		{Start: 100, End: 16383, Nodes: []redis.ClusterNode{{Addr: dead.Addr()}}},
	}
	dead.Close()
	client := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
	})
	t.Cleanup(func() { _ = client.Close() })
	l, err := redlock.New([]redis.UniversalClient{client}, redlock.WithRestartGuard(redlock.GuardOff), redlock.WithNodeTimeout(time.Minute))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	b := newLab(t)
	require.NoError(t, b.Watch(l))
	require.Eventually(t, func() bool { return b.sum(t, "redlock.node.primaries_down") == 1 }, time.Minute, time.Millisecond)
	require.EqualValues(t, 1, b.sum(t, "redlock.node.up"))
}

func TestEachStartOfAScheduledJobIsCountedOnceByItsOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLab(t)
		l := redlocktest.Nodes(t, 1).Locker(redlock.WithTrace(b.Trace()))
		_, err := l.TryAcquire(t.Context(), "read", time.Hour, redlock.Shared())
		require.NoError(t, err)
		for _, key := range []string{"free", "free", "read"} {
			_, _ = l.TryAcquire(t.Context(), key, ttl, redlock.Scheduled(time.Minute, 0))
		}
		require.Equal(t, map[string]int64{"result=acquired": 1, "result=held": 1, "result=missed": 1},
			b.values(t, "redlock.scheduled"))
	})
}

func TestAttributesMayBeOverwrittenOnceTheCallHasReturned(t *testing.T) {
	attributes := func(text func(string) string) []attribute.KeyValue {
		return []attribute.KeyValue{
			attribute.String(text("locker"), text("orders")), attribute.Int(text("shard"), 1),
			attribute.StringSlice("zones", []string{text("west")}),
		}
	}
	var lender borrow.Lender
	given := attributes(lender.String)
	option := WithAttributes(given...)
	lender.Reuse()
	clear(given)
	require.ElementsMatch(t, attributes(strings.Clone), newLab(t, option).attributes)
}

func TestWhatTheApplicationEndsIsNotAnErrorButAMissedDeadlineAndALossAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, nodes := newLab(t, WithRootSpans()), redlocktest.Nodes(t, 3)
		l := nodes.Locker(redlock.WithTrace(b.Trace()))
		renewed, err := l.TryAcquire(t.Context(), "renewed", ttl)
		require.NoError(t, err)
		_, err = l.TryAcquire(t.Context(), "held", ttl)
		require.NoError(t, err)
		nodes.Delay(100 * time.Millisecond)

		cancelled, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		_, _ = l.TryAcquire(cancelled, "cancelled", ttl)
		hurried, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, _ = l.TryAcquire(hurried, "hurried", ttl)
		time.AfterFunc(time.Millisecond, func() { _ = renewed.Release(t.Context()) })
		_ = renewed.Renew(t.Context(), ttl)
		time.Sleep(time.Second)
		time.AfterFunc(time.Millisecond, func() { _ = l.Close() })
		_, _ = l.TryAcquire(t.Context(), "closed", ttl)
		time.Sleep(time.Second)

		var errs, canceled []string
		for _, s := range b.spans.Ended() {
			name := s.Name() + " " + s.Attributes()[0].Value.AsString()
			if s.Status().Code == codes.Error {
				errs = append(errs, name)
			}
			if slices.Contains(s.Attributes(), attribute.Bool("redlock.canceled", true)) {
				canceled = append(canceled, name)
			}
		}
		require.Equal(t, []string{"redlock.acquire hurried", "redlock.lost held"}, errs)
		require.Equal(t, []string{"redlock.acquire cancelled", "redlock.renew renewed", "redlock.acquire closed"}, canceled)
	})
}
