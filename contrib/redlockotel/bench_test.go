package redlockotel

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/inturns"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// newTracers samples a share of the traces, and exports nothing.
func newTracers(b *testing.B, share float64) *trace.TracerProvider {
	tracers := trace.NewTracerProvider(
		trace.WithBatcher(tracetest.NewNoopExporter()), trace.WithSampler(trace.TraceIDRatioBased(share)))
	b.Cleanup(func() { _ = tracers.Shutdown(context.Background()) })
	return tracers
}

func traceOf(b *testing.B, tracers *trace.TracerProvider, meters metric.MeterProvider) *redlock.Trace {
	telemetry, err := New(WithTracerProvider(tracers), WithMeterProvider(meters))
	require.NoError(b, err)
	return telemetry.Trace()
}

func readMeters() metric.MeterProvider {
	return sdk.NewMeterProvider(sdk.WithReader(sdk.NewManualReader()))
}

// bareSpans makes the same spans without attributes and times: what the SDK costs at least.
func bareSpans(tracers *trace.TracerProvider) *redlock.Trace {
	tracer := tracers.Tracer("bare")
	bare := func(ctx context.Context, name string) { _, span := tracer.Start(ctx, name); span.End() }
	return &redlock.Trace{
		AttemptDone: func(ctx context.Context, _ redlock.AttemptInfo) { bare(ctx, "redlock.acquire") },
		Released:    func(ctx context.Context, _ redlock.ReleaseInfo) { bare(ctx, "redlock.release") },
	}
}

// BenchmarkCost compares acquire and release with and without telemetry, by 64 callers on three
// servers. Each cycle has a span of the caller, in plain too. Either all are sampled, or one in
// ten.
//
//	go test -run '^$' -bench Cost -benchtime 300x
func BenchmarkCost(b *testing.B) {
	servers := redistest.ForTest(b, 3)
	urls, pids := redistest.URLs(servers), []int{servers[0].PID(), servers[1].PID(), servers[2].PID()}
	for name, share := range map[string]float64{"all sampled": 1, "one in ten sampled": .1} {
		b.Run(name, func(b *testing.B) {
			tracers := newTracers(b, share)
			variant := func(name string, t *redlock.Trace) inturns.Variant {
				l, err := redlock.Open(urls, redlock.WithTrace(t))
				require.NoError(b, err)
				b.Cleanup(func() { _ = l.Close() })
				return inturns.Variant{Name: name, Cycle: func(caller int) error {
					ctx, span := tracers.Tracer("bench").Start(context.Background(), "cycle")
					defer span.End()
					lock, err := l.TryAcquire(ctx, fmt.Sprint(name, caller), 20*time.Second)
					if err != nil {
						return err
					}
					return lock.Release(ctx)
				}}
			}
			inturns.Compare(b, 64, pids,
				variant("plain", &redlock.Trace{}), variant("bare-spans", bareSpans(tracers)),
				variant("spans", traceOf(b, tracers, noop.NewMeterProvider())),
				variant("spans-and-metrics", traceOf(b, tracers, readMeters())),
				variant("plain-again", &redlock.Trace{}))
		})
	}
}

// BenchmarkTrace is what the functions add to one cycle under a span of the caller.
func BenchmarkTrace(b *testing.B) {
	tracers := newTracers(b, 1)
	for name, t := range map[string]*redlock.Trace{
		"bare spans": bareSpans(tracers), "spans": traceOf(b, tracers, noop.NewMeterProvider()),
		"spans and metrics": traceOf(b, tracers, readMeters()),
	} {
		b.Run(name, func(b *testing.B) {
			ctx, _ := tracers.Tracer("bench").Start(context.Background(), "cycle")
			b.ReportAllocs()
			for b.Loop() {
				t.AttemptDone(ctx, redlock.AttemptInfo{Key: "caller", Elapsed: time.Millisecond})
				t.Released(ctx, redlock.ReleaseInfo{Key: "caller", Elapsed: time.Millisecond})
			}
		})
	}
}
