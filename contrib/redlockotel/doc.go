// Package redlockotel exports spans and metrics of a redlock.Locker to OpenTelemetry.
//
//	telemetry, err := redlockotel.New()
//	…
//	locker, err := redlock.Open(urls, redlock.WithTrace(telemetry.Trace()))
//	…
//	err = telemetry.Watch(locker)
//
// # Spans
//
// Spans are children of the span in the caller's ctx. Without one, or if it is not sampled, there
// are none: see WithRootSpans.
//
//	redlock.acquire   one attempt; a call of Acquire may make several
//	redlock.wait      an Acquire that had to wait; redlock.woken is false if it has ended by polling
//	redlock.renew     a renewal; an automatic one is a child of the acquire's caller
//	redlock.release   a release
//	redlock.lost      the moment of the loss, as a child of the acquire's caller
//
// Each has the attribute redlock.key, and an error if it failed. A held key is not an error, and such spans
// have redlock.key_is_held. Nor is a call that is cancelled, or a renewal that a release cuts short: these have
// redlock.canceled. A missed deadline and a lost lock are errors.
//
// If a call waits for nodes that have just started, its redlock.acquire covers that wait and has no error. TryAcquire
// then makes no redlock.wait, although the metric redlock.waiting counts it.
//
// # Metrics
//
// They are those of package redlockprom, with dots: redlock.attempt.duration is
// redlock_attempt_duration_seconds. An exporter for Prometheus makes the same names, so the alerts
// and the dashboard of that package work here too. OpenTelemetry has no empty histograms, so their
// series begin with the first measurement instead of 0, which the alerts allow for.
//
// redlock.oldest_held is the age of the oldest held lock. Its attribute leader is true for the locks of
// [redlock.Locker.Lead]. The alert RedlockHeldTooLong warns if any other lock is older than five minutes. To change that
// threshold, replace the 300 seconds in its rule in alerts.yaml.
//
// # Cost
//
// Most of the cost of a span is in the OpenTelemetry SDK. Calls that are not sampled make no spans, so
// sample only a part of the traces if you take thousands of locks per second. To measure what spans
// and metrics add to one acquire and release on your machine:
//
//	go test -run '^$' -bench Trace
//
// # With redisotel
//
// You can also instrument the clients that you give to redlock.New with redisotel of go-redis. The
// spans of this package do not change by that.
package redlockotel
