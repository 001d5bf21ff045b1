package redlockprom

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock"
)

func kind(key string) string { return key[:2] }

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
