package e2e

import (
	"context"
	"fmt"
	"runtime/pprof"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
)

func TestAStoppedNodeCostsItsCallersNeitherErrorsNorGoroutines(t *testing.T) {
	t.Run("while it is silent", func(t *testing.T) {
		// With this node timeout, a single call that waits for the stopped node fails the test.
		inANewProcess(t, func() { cycleBesideAStoppedNode(t, 2*soon, true) })
	})
	t.Run("until it is down", func(t *testing.T) {
		long.Test(t)
		inANewProcess(t, func() { cycleBesideAStoppedNode(t, 2*time.Second, false) })
	})
}

// liveGoroutines returns the number and the stacks of one instant, because a burst may be over by the next.
// runtime.NumGoroutine also counts goroutines that have ended, for as long as the garbage collector is freeing their stacks.
func liveGoroutines(t *testing.T) (n int, stacks string) {
	var profile strings.Builder
	require.NoError(t, pprof.Lookup("goroutine").WriteTo(&profile, 1))
	_, err := fmt.Sscanf(profile.String(), "goroutine profile: total %d", &n)
	require.NoError(t, err)
	return n, profile.String()
}

// cycleBesideAStoppedNode lets each caller go on until it has made a number of cycles in which the
// stopped node counts as up, or as down.
func cycleBesideAStoppedNode(t *testing.T, timeout time.Duration, up bool) {
	const callers, cycles = 64, 50
	r := startReal(t, 3)
	base, _ := liveGoroutines(t)
	l := r.open(redlock.WithNodeTimeout(timeout))
	require.NoError(t, r.hold(l, "warm", longTTL, false).Release(t.Context()))

	resume := r.pause(t, r.servers[1])
	defer resume()
	var finished atomic.Int32
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	for c := range callers {
		running.Go(func() {
			defer finished.Add(1)
			for i, left := 0, cycles; left > 0 && sleep(t.Context(), time.Millisecond); i++ {
				if l.Stats().Nodes[1].Up == up {
					left--
				}
				k, err := l.TryAcquire(context.Background(), fmt.Sprintf("k%d-%d", c, i), longTTL)
				if err == nil {
					err = k.Release(t.Context())
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for begin := time.Now(); finished.Load() < callers; time.Sleep(5 * time.Millisecond) {
		live, stacks := liveGoroutines(t)
		require.LessOrEqual(t, live-base-callers, 60, stacks)
		require.Less(t, time.Since(begin), soon, "callers wait for the stopped node")
	}
}

func TestRealServersTwoOfFiveStoppedCostNothingAndWakeUpWithoutKeys(t *testing.T) {
	r := startReal(t, 5)
	for name, open := range map[string]func() *redlock.Locker{
		"Open":                      func() *redlock.Locker { return r.open() },
		"New with default settings": r.openDefault,
	} {
		t.Run(name, func(t *testing.T) {
			l := open()
			require.NoError(t, l.Do(t.Context(), "warm", 10*time.Second, func(context.Context, *redlock.Lock) error { return nil }))
			resume := r.pause(t, r.servers[1], r.servers[3])
			defer resume()
			var wg sync.WaitGroup
			for c := range 32 {
				wg.Go(func() {
					for i := range 30 {
						k, err := l.TryAcquire(t.Context(), fmt.Sprintf("k%d-%d", c, i), 60*time.Second)
						require.NoError(t, err)
						require.NoError(t, k.Renew(t.Context(), 60*time.Second))
						require.NoError(t, k.Release(t.Context()))
					}
				})
			}
			begin := time.Now()
			wg.Wait()
			t.Logf("960 cycles in %v", time.Since(begin))
			resume()
			r.eventuallyEmpty() // with default settings the client sits out its own 5 s
		})
	}
}

func TestRealServersAllStoppedLossIsToldAndNothingHangs(t *testing.T) {
	t.Parallel()
	r := startReal(t, 5)
	l := r.open(usual)
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}} {
		opts = append(opts, redlock.Wait(soon)) // the nodes may have just been resumed
		k, err := l.Acquire(t.Context(), "orders", 2*time.Second, opts...)
		require.NoError(t, err)
		resume := r.pause(t, r.servers...)
		<-k.Done()
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		_, err = l.TryAcquire(t.Context(), "other", 2*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		resume()
		r.eventuallyEmpty()
		eventually(t, func() bool { // the breakers close
			k, err := l.TryAcquire(t.Context(), "orders", 2*time.Second)
			return err == nil && k.Release(t.Context()) == nil
		})
	}
}
