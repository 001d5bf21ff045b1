package redlockotel

import (
	"context"
	"errors"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/redlock-go/redlock"
)

// spans makes spans at the end of an operation.
type spans struct {
	tracer     trace.Tracer
	attributes []attribute.KeyValue
	roots      bool // also where the caller has no span
}

var client = trace.WithSpanKind(trace.SpanKindClient)

// past makes a span of the last took, which ends now. Every lock pays for what it does after a
// success: see BenchmarkTrace.
func (s spans) past(ctx context.Context, name, key string, took time.Duration, err error, more ...attribute.KeyValue) {
	if parent := trace.SpanContextFromContext(ctx); !parent.IsSampled() && (parent.IsValid() || !s.roots) {
		return
	}
	_, span := s.tracer.Start(ctx, name, trace.WithTimestamp(time.Now().Add(-took)), client)
	span.SetAttributes(attribute.String("redlock.key", text(key))) // cheaper than at Start
	span.SetAttributes(s.attributes...)
	if len(more) > 0 {
		span.SetAttributes(more...)
	}
	switch {
	case err == nil:
	case errors.Is(err, redlock.ErrHeld): // a normal answer
		span.SetAttributes(attribute.Bool("redlock.key_is_held", true))
	case isCanceled(err):
		span.SetAttributes(attribute.Bool("redlock.canceled", true))
	default:
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
	span.End()
}

// isCanceled reports whether the application has ended an operation, by its ctx, a release or Close, without losing a lock.
func isCanceled(err error) bool {
	return !errors.Is(err, redlock.ErrLost) && (endedByHolder(err) || errors.Is(err, redlock.ErrClosed))
}
