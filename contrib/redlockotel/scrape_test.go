package redlockotel

import (
	"fmt"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func kind(key string) string { return key[:2] }

// allocatedBy returns the bytes that f allocates. It takes the least of several calls, because pools are refilled at any time.
func allocatedBy(f func()) int {
	least := math.MaxInt
	for range 20 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		f()
		runtime.ReadMemStats(&after)
		least = min(least, int(after.TotalAlloc-before.TotalAlloc))
	}
	return least
}

func TestAScrapeCopiesNoLocks(t *testing.T) {
	const locks, pointerSize = 1000, 8
	synctest.Test(t, func(t *testing.T) {
		l := redlocktest.Nodes(t, 1).Locker()
		hold := func(i int) {
			_, err := l.TryAcquire(t.Context(), fmt.Sprint("order:", i), time.Hour)
			require.NoError(t, err)
		}
		plain, labelled := scraperOf(t, l, nil), scraperOf(t, l, kind)
		hold(0)
		plainWithOne, labelledWithOne := allocatedBy(plain), allocatedBy(labelled)
		for i := range locks {
			hold(1 + i)
		}
		assert.Less(t, allocatedBy(plain)-plainWithOne, locks*pointerSize, "without KeyLabel")
		assert.Less(t, allocatedBy(labelled)-labelledWithOne, locks*pointerSize, "with KeyLabel")
	})
}

func scraperOf(tb testing.TB, l *redlock.Locker, label func(string) string) (scrape func()) {
	reader := metric.NewManualReader()
	telemetry, err := New(KeyLabel(label), WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader))))
	require.NoError(tb, err)
	require.NoError(tb, telemetry.Watch(l))
	return func() { require.NoError(tb, reader.Collect(tb.Context(), new(metricdata.ResourceMetrics))) }
}
