package e2e

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/wire"
)

// heapNow returns the live heap and the goroutines.
func heapNow() (bytes uint64, goroutines int) {
	runtime.GC()
	runtime.GC() // the second frees what finalizers kept
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, runtime.NumGoroutine()
}

// timeOfThousandCycles tells what these nodes can serve on this machine now.
func timeOfThousandCycles(t *testing.T, l *redlock.Locker) time.Duration {
	t.Helper()
	begin := time.Now()
	var wg sync.WaitGroup
	for c := range 100 {
		wg.Go(func() {
			for range 10 {
				k, err := l.TryAcquire(t.Context(), fmt.Sprint("cycle", c), time.Minute)
				require.NoError(t, err)
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
	wg.Wait()
	return time.Since(begin)
}

func TestRealServersTenThousandLocksRenewThemselves(t *testing.T) {
	locks := 10_000
	if raceDetector {
		locks = 2_000 // it costs several times the CPU; .ci/run runs the whole number without it
	} else {
		long.Test(t) // it needs the processors, so all other tests wait for it
	}
	inANewProcess(t, func() { keepRenewing(t, locks) })
}

// keepRenewing holds locks for two renewals each, and bounds their heap and their goroutines.
func keepRenewing(t *testing.T, locks int) {
	r := startReal(t, 5)
	l := r.open()
	held := make([]*redlock.Lock, locks)
	ttl := max(4*time.Second, 80*timeOfThousandCycles(t, l)) // the nodes can serve some ten times the renewals
	_, err := l.TryAcquire(t.Context(), "one", time.Minute, redlock.AutoRenew())
	require.NoError(t, err)
	bytesBefore, goroutinesBefore := heapNow()

	var wg sync.WaitGroup
	for c := range 100 {
		wg.Go(func() {
			for i := c; i < locks; i += 100 {
				k, err := l.TryAcquire(t.Context(), fmt.Sprint("k", i), ttl, redlock.AutoRenew())
				require.NoError(t, err)
				held[i] = k
			}
		})
	}
	wg.Wait()
	renewed := l.Stats().Renewed
	require.Eventually(t, func() bool { return l.Stats().Renewed >= renewed+2*uint64(locks) }, 5*ttl, 10*time.Millisecond)
	bytes, goroutines := heapNow()
	each := (int64(bytes) - int64(bytesBefore)) / int64(locks)
	s := l.Stats()
	t.Logf("%d bytes of heap each, %d goroutines more than for one lock, %d renewals, %d failed, %d lost",
		each, goroutines-goroutinesBefore, s.Renewed, s.RenewFailed, s.Lost)
	few := func() bool { return runtime.NumGoroutine() <= goroutinesBefore+50 }
	require.Eventually(t, few, ttl, time.Millisecond, "only those of timers that have just fired")
	require.Zero(t, s.Lost)
	if !raceDetector { // which has a heap of its own beside ours
		require.Less(t, each, int64(3000))
	}
	for _, k := range held {
		require.NoError(t, k.Err())
	}
}

func TestRealServersRestartedOneByOneKeepARenewedLock(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	k, err := l.TryAcquire(t.Context(), "orders", 30*time.Second)
	require.NoError(t, err)
	for _, s := range r.servers {
		require.NoError(t, s.Kill())
		require.NoError(t, s.Restart())
		eventually(t, func() bool { // once the breaker has closed, a renewal gives the token back
			return k.Renew(t.Context(), 30*time.Second) == nil && k.Nodes() == 3
		})
	}
	require.NoError(t, k.Err())
	eventually(t, func() bool { // Nodes counts a node until it is heard of its restart
		return k.Renew(t.Context(), 30*time.Second) == nil && len(r.keys()) == 3
	})
	require.NoError(t, k.Release(t.Context()))
}

func TestRealServersThatAreFullRenewAndTakeAHold(t *testing.T) {
	t.Parallel()
	r := startReal(t, 1)
	l := r.open(redlock.WithFencing())
	k, err := l.TryAcquire(t.Context(), "nightly", ampleTTL, redlock.MinHold(time.Hour))
	require.NoError(t, err)
	plainly(t, r.servers, "config", "set", "maxmemory", "1")
	require.ErrorContains(t, r.clients[0].Set(t.Context(), "other", "", 0).Err(), "OOM")

	require.NoError(t, k.Renew(t.Context(), ampleTTL))
	require.NoError(t, k.Release(t.Context()))
	require.True(t, wire.IsReleased(r.clients[0].Get(t.Context(), "nightly").Val()))
	require.Greater(t, r.clients[0].PTTL(t.Context(), "nightly").Val(), 50*time.Minute)
}
