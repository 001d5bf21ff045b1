package sim

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/sim/topology"
)

func TestClustersSentinelsAndFlushesKeepTheRules(t *testing.T) {
	for _, part := range slices.Sorted(maps.Keys(topology.SetUps)) {
		t.Run(part, func(t *testing.T) {
			seeds, hasLoans := long.Size(10, 100), strings.HasSuffix(part, "-loans")
			if hasLoans {
				seeds = long.Size(4, 20)
			}
			output, failed := shipped(t).run(t, job{from: 1, seeds: seeds, part: part})
			if failed || hasLoans && strings.Contains(output, " 0 carried calls") {
				t.Error(output)
			}
		})
	}
}

// runTopology plays a seed of package topology.
func (s *seeds) runTopology(t *testing.T, seed int, setUp topology.SetUp) *Result {
	time.Sleep(time.Duration(stream(uint64(seed), "dawn").Int64N(int64(time.Hour))))
	r := &Result{log: &eventLog{begin: time.Now()}}
	report := topology.Report{
		Log:         r.log.add,
		Violate:     func(rule, text string) { r.Violations = append(r.Violations, Violation{Rule(rule), text}) },
		Count:       func(what string) { s.counts[what]++ },
		HasCommands: os.Getenv(envLog) != "",
		Grant:       func() { r.Grants++ },
		Carried:     func(calls uint64) { r.Carried += calls },
	}
	now := func() clock.Instant { return clock.At(time.Now(), 0) }
	topology.Run(t, uint64(seed), setUp, report,
		seam.WithChance(timedChance{}).(redlock.Option), seam.WithClocks(now, time.Now).(redlock.Option))
	r.Lasted = time.Since(r.log.begin)
	return r
}
