package e2e

import (
	"fmt"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// resident returns about how much memory the process has from the system.
func resident() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}

// A slow node's calls stay in memory for a round trip, so the bound grows with the pace of the callers, but not with time.
func TestLimitsASlowNodeCostsOnlyTheMemoryOfItsOpenCalls(t *testing.T) {
	needsQuiet(t)
	servers := redistest.ForTest(t, 3)
	for _, roundTrip := range []time.Duration{40 * time.Millisecond, 80 * time.Millisecond, 150 * time.Millisecond} {
		l := openURLs(t, []string{servers[0].URL(), servers[1].URL(), "redis://" + away(t, servers[2].Addr(), roundTrip)}, usual)
		debug.FreeOSMemory()
		before := resident()
		o := load{callers: 64, lasts: 8 * time.Second}.on(t.Context(), l)
		more, openCycles := resident()-before, int64(o.rate()*roundTrip.Seconds())
		t.Logf("%v away: %d KiB more for %d open cycles; %v", roundTrip, more>>10, openCycles, o)
		require.Less(t, more, 32<<20+openCycles*12<<10)
		require.Zero(t, o.failed)
	}
}

func TestLimitsTheFirstLockOfANewProcess(t *testing.T) {
	needsQuiet(t)
	servers := redistest.ForTest(t, 3)
	for _, roundTrip := range []time.Duration{60 * time.Millisecond, 120 * time.Millisecond, 180 * time.Millisecond} {
		var urls []string
		for _, s := range servers {
			urls = append(urls, "redis://"+away(t, s.Addr(), roundTrip))
		}
		granted := 0
		var processes sync.WaitGroup
		var mu sync.Mutex
		for i := range 20 {
			processes.Go(func() {
				k, err := openURLs(t, urls, usual).TryAcquire(t.Context(), fmt.Sprint("first", i), 10*time.Second)
				if err != nil {
					t.Log(err)
					return
				}
				mu.Lock()
				defer mu.Unlock()
				granted++
				_ = k.Release(t.Context())
			})
		}
		processes.Wait()
		t.Logf("%v away: %d of 20 new processes got their first lock", roundTrip, granted)
		require.Equal(t, 20, granted)
	}
}

func TestLimitsNodesRestartedOneByOneServeAnIdleLockerAtOnce(t *testing.T) {
	needsQuiet(t)
	servers := redistest.ForTest(t, 3)
	var clients, hidden []redis.UniversalClient
	for _, s := range servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		t.Cleanup(func() { _ = c.Close() })
		clients, hidden = append(clients, c), append(hidden, deaf{c})
	}
	lockers := map[string]*redlock.Locker{"Open": openURLs(t, redistest.URLs(servers), usual)}
	for name, given := range map[string][]redis.UniversalClient{"New": clients, "New, hidden": hidden} {
		l, err := redlock.New(given)
		require.NoError(t, err)
		t.Cleanup(func() { _ = l.Close() })
		lockers[name] = l
	}
	const ttl = 5 * time.Second
	for name, l := range lockers {
		k, err := l.Acquire(t.Context(), name, ttl, redlock.Wait(2*ttl))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
	}
	for _, s := range servers {
		restartEmpty(t, s)
		time.Sleep(2 * time.Second)
	}
	time.Sleep(20 * time.Second)
	for name, l := range lockers {
		begin := time.Now()
		k, err := l.TryAcquire(t.Context(), name, ttl)
		require.NoError(t, err, name)
		t.Logf("%s: served after %v", name, time.Since(begin))
		require.NoError(t, k.Release(t.Context()))
	}
}

func TestLimitsStoppedNodesCostTheirCallersNothing(t *testing.T) {
	needsQuiet(t)
	servers := redistest.ForTest(t, 5)
	l := openURLs(t, redistest.URLs(servers), usual)
	for _, callers := range []int{1, 64} {
		var healthy time.Duration
		for stopped := range 3 {
			for _, s := range servers[:stopped] {
				require.NoError(t, s.Pause())
			}
			_ = load{callers: callers, lasts: 500 * time.Millisecond}.on(t.Context(), l) // they are found out
			o := load{callers: callers, lasts: 3 * time.Second}.on(t.Context(), l)
			for _, s := range servers[:stopped] {
				require.NoError(t, s.Resume())
			}
			if stopped == 0 {
				healthy = o.at(0.99)
			}
			t.Logf("%d callers, %d of 5 stopped: %v (p99 %.2f × healthy)", callers, stopped, o, float64(o.at(0.99))/float64(healthy))
			require.Zero(t, o.failed)
			time.Sleep(2 * time.Second)
		}
	}
	for _, s := range servers {
		require.NoError(t, s.Pause())
	}
	_, err := l.TryAcquire(t.Context(), "k", 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	time.Sleep(3 * time.Second)
	for _, s := range servers {
		require.NoError(t, s.Resume())
	}
	begin := time.Now()
	for err != nil {
		_, err = l.TryAcquire(t.Context(), "k", 10*time.Second)
	}
	t.Logf("all stopped for 3 s: back after %v", time.Since(begin))
	require.Less(t, time.Since(begin), 220*time.Millisecond)
}
