package redlockotel

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"
	sdk "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
)

// newTracers samples every trace, and exports nothing.
func newTracers(b *testing.B) *trace.TracerProvider {
	tracers := trace.NewTracerProvider(
		trace.WithBatcher(tracetest.NewNoopExporter()), trace.WithSampler(trace.AlwaysSample()))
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

// BenchmarkTrace is what the functions add to one cycle under a span of the caller.
func BenchmarkTrace(b *testing.B) {
	tracers := newTracers(b)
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
