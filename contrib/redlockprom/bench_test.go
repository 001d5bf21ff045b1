package redlockprom

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/inturns"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func kind(key string) string { return key[:2] }

// BenchmarkCost compares acquire and release with and without metrics, by 64 callers on three
// servers.
//
//	go test -run '^$' -bench Cost -benchtime 300x
func BenchmarkCost(b *testing.B) {
	servers := redistest.ForTest(b, 3)
	urls, pids := redistest.URLs(servers), []int{servers[0].PID(), servers[1].PID(), servers[2].PID()}
	variant := func(name string, options ...redlock.Option) inturns.Variant {
		l, err := redlock.Open(urls, options...)
		require.NoError(b, err)
		b.Cleanup(func() { _ = l.Close() })
		return inturns.Variant{Name: name, Cycle: func(caller int) error {
			lock, err := l.TryAcquire(b.Context(), fmt.Sprint(name, caller), 20*time.Second)
			if err != nil {
				return err
			}
			return lock.Release(b.Context())
		}}
	}
	inturns.Compare(b, 64, pids, variant("plain"), variant("metrics", redlock.WithTrace(New().Trace())),
		variant("by-key", redlock.WithTrace(New(KeyLabel(kind)).Trace())), variant("plain-again"))
}

// BenchmarkTrace is what the functions add to one cycle.
func BenchmarkTrace(b *testing.B) {
	for name, c := range map[string]*Collector{"metrics": New(), "by key": New(KeyLabel(kind))} {
		b.Run(name, func(b *testing.B) {
			t := c.Trace()
			b.ReportAllocs()
			for b.Loop() {
				t.AttemptDone(b.Context(), redlock.AttemptInfo{Key: "caller", Elapsed: time.Millisecond})
				t.Released(b.Context(), redlock.ReleaseInfo{Key: "caller", Held: time.Millisecond})
			}
		})
	}
}
