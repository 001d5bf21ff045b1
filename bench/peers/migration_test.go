package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// BenchmarkMigration shows a service that moves from redsync to redlock, process by process: how
// often does a process of each kind get a busy key, and how long does it wait at most?
func BenchmarkMigration(b *testing.B) {
	const processes = 8
	urls := redistest.URLs(redistest.ForTest(b, 3))
	for _, moved := range []int{0, 1, 4, 7, 8} {
		b.Run(fmt.Sprintf("redlock=%d/redsync=%d", moved, processes-moved), func(b *testing.B) {
			var contenders []contender
			for i := range processes {
				open := openRedsync
				if i < moved {
					open = openRedlock
				}
				s, err := open(b.Context(), urls, 1)
				if err != nil {
					b.Fatal(err)
				}
				defer func() { _ = s.close() }()
				contenders = append(contenders, waits(s.(waiter), 5*time.Millisecond, 5*time.Millisecond))
			}
			for b.Loop() {
				c := contest{key: newKey(), length: 5 * time.Second}
				o := c.run(b.Context(), contenders)
				if o.violations > 0 {
					b.Fatal("two held the key at a time")
				}
				reportServed(b, "redlock", o.each[:moved])
				reportServed(b, "redsync", o.each[moved:])
			}
		})
	}
}

func reportServed(b *testing.B, name string, processes []served) {
	b.Helper()
	if len(processes) == 0 {
		return
	}
	all := total(processes)
	b.ReportMetric(float64(all.grants)/float64(len(processes)), name+"-grants/process")
	b.ReportMetric(float64(all.longest.Milliseconds()), name+"-longest-ms")
}
