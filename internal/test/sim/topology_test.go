package sim

import (
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/sim/topology"
)

func TestClustersSentinelsAndFlushesKeepTheRules(t *testing.T) {
	for _, part := range slices.Sorted(maps.Keys(topology.SetUps)) {
		t.Run(part, func(t *testing.T) {
			if output, failed := shipped(t).run(t, job{from: 1, seeds: long.Size(10, 100), part: part}); failed {
				t.Error(output)
			}
		})
	}
}

// runTopology plays a seed of package topology.
func (s *seeds) runTopology(t *testing.T, seed int, kind fakesite.Kind) *Result {
	time.Sleep(time.Duration(stream(uint64(seed), "dawn").Int64N(int64(time.Hour))))
	r := &Result{log: &eventLog{begin: time.Now()}}
	report := topology.Report{
		Log:         r.log.add,
		Violate:     func(rule, text string) { r.Violations = append(r.Violations, Violation{Rule(rule), text}) },
		Count:       func(what string) { s.counts[what]++ },
		HasCommands: os.Getenv(envLog) != "",
		Grant:       func() { r.Grants++ },
	}
	now := func() clock.Instant { return clock.At(time.Now(), 0) }
	topology.Run(t, uint64(seed), kind, report,
		seam.WithChance(timedChance{}).(redlock.Option), seam.WithClocks(now, time.Now).(redlock.Option))
	r.Lasted = time.Since(r.log.begin)
	return r
}
