package e2e

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// isQuiet reports whether the tests have the machine to themselves, and minutes of time.
func isQuiet() bool { return os.Getenv("LIMITS") != "" }

// needsQuiet skips a test that takes the library to its limits, unless ".ci/run limits" gives it the machine.
func needsQuiet(t *testing.T) {
	t.Helper()
	if !isQuiet() {
		t.Skip("takes a quiet machine, and minutes: LIMITS=1")
	}
}

// away returns an address at which a server seems to be so far away. All bytes take the same time, however many they are.
func away(t *testing.T, addr string, roundTrip time.Duration) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	running.Go(func() {
		for {
			near, err := listener.Accept()
			if err != nil {
				return
			}
			far, err := net.Dial("tcp", addr)
			if err != nil {
				_ = near.Close()
				continue
			}
			running.Go(func() { carry(near, far, roundTrip/2) })
			running.Go(func() { carry(far, near, roundTrip/2) })
		}
	})
	t.Cleanup(func() { _ = listener.Close(); running.Wait() })
	return listener.Addr().String()
}

// carry brings what comes from one connection to the other after a delay.
func carry(from, to net.Conn, delay time.Duration) {
	type piece struct {
		due  time.Time
		data []byte
	}
	pieces := make(chan piece, 1<<14)
	go func() {
		defer close(pieces)
		buf := make([]byte, 1<<16)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			pieces <- piece{time.Now().Add(delay), slices.Clone(buf[:n])}
		}
	}()
	for p := range pieces {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data)
	}
	_ = to.Close()
}

// load is what callers do with keys of their own.
type load struct {
	callers int
	lasts   time.Duration
}

// outcome is what came of a load.
type outcome struct {
	acquires []time.Duration // sorted
	failed   int
	why      error
	lasted   time.Duration
}

func (o outcome) at(fraction float64) time.Duration {
	if len(o.acquires) == 0 {
		return 0
	}
	return o.acquires[int(float64(len(o.acquires)-1)*fraction)].Round(10 * time.Microsecond)
}

func (o outcome) rate() float64 { return float64(len(o.acquires)) / o.lasted.Seconds() }

func (o outcome) String() string {
	return fmt.Sprintf("%.0f cycles/s, acquire p50 %v, p99 %v, longest %v, %d failed (%v)", o.rate(), o.at(0.5), o.at(0.99), o.at(1), o.failed, o.why)
}

func (w load) on(ctx context.Context, l *redlock.Locker) outcome {
	var mu sync.Mutex
	var o outcome
	var running sync.WaitGroup
	begin := time.Now()
	for c := range w.callers {
		running.Go(func() {
			var times []time.Duration
			failed, why := 0, error(nil)
			for i := 0; time.Since(begin) < w.lasts; i++ {
				asked := time.Now()
				k, err := l.TryAcquire(ctx, fmt.Sprint("own", c), 10*time.Second)
				took := time.Since(asked)
				if err == nil {
					err = k.Release(ctx)
				}
				if err != nil {
					failed, why = failed+1, err
				} else if i > 0 { // the first one may meet the nodes
					times = append(times, took)
				}
			}
			mu.Lock()
			defer mu.Unlock()
			o.acquires, o.failed = append(o.acquires, times...), o.failed+failed
			if why != nil {
				o.why = why
			}
		})
	}
	running.Wait()
	o.lasted = time.Since(begin)
	slices.Sort(o.acquires)
	return o
}

func TestLimitsLocksAreKeptAmongThousandsOfCallersAtADistance(t *testing.T) {
	needsQuiet(t)
	servers := redistest.ForTest(t, 5)
	for _, roundTrip := range []time.Duration{20 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond} {
		t.Run(fmt.Sprint(roundTrip), func(t *testing.T) {
			var urls []string
			for _, s := range servers {
				urls = append(urls, away(t, s.Addr(), roundTrip))
			}
			l := openURLs(t, urls, usual)
			settle(t, l)
			var held []*redlock.Lock
			for i := range 20 {
				k, err := l.TryAcquire(t.Context(), fmt.Sprint("held", i), 5*time.Second, redlock.AutoRenew())
				require.NoError(t, err)
				held = append(held, k)
			}
			t.Log(load{callers: 4096, lasts: 6 * time.Second}.on(t.Context(), l))
			for _, k := range held {
				require.NoError(t, k.Err())
				require.NoError(t, k.Release(t.Context()))
			}
		})
	}
}
