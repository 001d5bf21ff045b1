package redlockprom

import (
	"fmt"
	"math"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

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
	c, registry := New(KeyLabel(label)), prometheus.NewRegistry()
	c.Watch(l)
	require.NoError(tb, registry.Register(c))
	return func() {
		_, err := registry.Gather()
		require.NoError(tb, err)
	}
}
