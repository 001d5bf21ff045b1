package e2e

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// BenchmarkCycle acquires and releases keys of its own with so many callers, on five servers:
//
//	go test -run '^$' -bench Cycle -count 5 ./internal/test/e2e
//
// On a busy machine the CPU time of a cycle tells more than the cycles per second.
func BenchmarkCycle(b *testing.B) {
	servers := redistest.ForTest(b, 5)
	for _, callers := range []int{1, 64, 256} {
		b.Run(fmt.Sprint(callers), func(b *testing.B) {
			l, err := redlock.Open(redistest.URLs(servers))
			if err != nil {
				b.Fatal(err)
			}
			defer l.Close()
			cycle := func(key string) time.Duration {
				begin := time.Now()
				k, err := l.TryAcquire(b.Context(), key, 10*time.Second)
				took := time.Since(begin)
				if err == nil {
					err = k.Release(b.Context())
				}
				if err != nil {
					b.Error(err)
				}
				return took
			}
			cycle("warm")
			times := make([]time.Duration, b.N)
			var next atomic.Int64
			var running sync.WaitGroup
			b.ReportAllocs()
			used, served := cpuTime(), cpuOf(b, servers)
			b.ResetTimer()
			for c := range callers {
				running.Go(func() {
					key := fmt.Sprint("k", c)
					for i := next.Add(1) - 1; i < int64(b.N); i = next.Add(1) - 1 {
						times[i] = cycle(key)
					}
				})
			}
			running.Wait()
			b.StopTimer()
			used, served = cpuTime()-used, cpuOf(b, servers)-served
			slices.Sort(times)
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "cycles/s")
			for unit, d := range map[string]time.Duration{"p50-µs": times[b.N/2], "p99-µs": times[b.N*99/100]} {
				b.ReportMetric(float64(d.Nanoseconds())/1000, unit)
			}
			b.ReportMetric(float64(used.Microseconds())/float64(b.N), "client-µs/op")
			b.ReportMetric(float64(served.Microseconds())/float64(b.N), "servers-µs/op")
		})
	}
}

// cpuOf returns the CPU time that servers have used.
func cpuOf(b *testing.B, servers []*redistest.Server) (sum time.Duration) {
	for _, s := range servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		for line := range strings.SplitSeq(c.Info(b.Context(), "cpu").Val(), "\r\n") {
			name, value, _ := strings.Cut(line, ":")
			if name == "used_cpu_user" || name == "used_cpu_sys" {
				seconds, _ := strconv.ParseFloat(value, 64)
				sum += time.Duration(seconds * float64(time.Second))
			}
		}
		_ = c.Close()
	}
	return sum
}
