package redlockotel_test

import (
	"context"
	"fmt"
	"time"

	"github.com/alicebob/miniredis/v2"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redlockotel"
)

func Example() {
	node := miniredis.NewMiniRedis() // yours: three Redis nodes
	if err := node.Start(); err != nil {
		panic(err)
	}
	defer node.Close()
	spans := tracetest.NewInMemoryExporter() // yours: an OTLP exporter
	tracers := trace.NewTracerProvider(trace.WithSyncer(spans))

	telemetry, err := redlockotel.New(redlockotel.WithTracerProvider(tracers))
	if err != nil {
		panic(err)
	}
	locker, err := redlock.Open([]string{"redis://" + node.Addr()}, redlock.WithTrace(telemetry.Trace()))
	if err != nil {
		panic(err)
	}
	defer locker.Close()
	if err := telemetry.Watch(locker); err != nil {
		panic(err)
	}

	ctx, span := tracers.Tracer("shop").Start(context.Background(), "POST /orders")
	err = locker.Do(ctx, "lock:order:4711", 20*time.Second, func(context.Context, *redlock.Lock) error { return nil })
	span.End()
	fmt.Println(err)
	for _, s := range spans.GetSpans() {
		fmt.Println(s.Name)
	}

	// Output:
	// <nil>
	// redlock.acquire
	// redlock.release
	// POST /orders
}
