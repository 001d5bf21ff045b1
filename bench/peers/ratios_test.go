package main

import (
	"fmt"
	"testing"
	"time"
)

func TestComparisonStatesTheGoalAndWhetherItWasReached(t *testing.T) {
	for _, c := range []struct {
		comparison
		want string
	}{
		{comparison{"64 callers", []float64{12, 12.3, 13}, "redsync", atLeast(9), true}, "64 callers: 12.3 (12.0–13.0) x redsync (goal ≥ 9 x: reached)"},
		{comparison{"64 callers", []float64{8.9, 8.9, 13}, "redsync", atLeast(9), true}, "64 callers: 8.90 (8.90–13.0) x redsync (goal ≥ 9 x: MISSED)"},
		{comparison{"p99", []float64{1.9}, "healthy", atMost(2), true}, "p99: 1.90 x healthy (goal ≤ 2 x: reached)"},
		{comparison{"p99", []float64{1.9}, "healthy", atMost(2), false}, "p99: 1.90 x healthy (goal ≤ 2 x: MISSED), with failures"},
		{comparison{"p99", []float64{2.1}, "healthy", atMost(2), true}, "p99: 2.10 x healthy (goal ≤ 2 x: MISSED)"},
		{comparison{"p99", nil, "healthy", atMost(2), true}, "p99: none x healthy (goal ≤ 2 x: MISSED)"},
		{comparison{"8 callers", []float64{3}, "redsync", goal{}, true}, "8 callers: 3.00 x redsync (no goal)"},
	} {
		if got := c.String(); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

// costing adds rounds in which a cycle costs the client so many µs, and the servers three times as much.
// The rate falls with the cost, and half of the cycles end late.
func costing(r *report, row string, micros ...float64) {
	for _, m := range micros {
		used := cpuTime{5 + 2e-6*m, 7 + 6e-6*m}.since(cpuTime{5, 7})
		r.addCycles(row, samples{cycles: 1, release: make([]time.Duration, 2), cpu: used, length: time.Duration(m)})
	}
}

func TestCPUTableSeparatesClientAndServers(t *testing.T) {
	b, r := &bench{cfg: config{callers: []int{1, 64}, only: []string{nameRedislock}}}, newCycleReport()
	costing(r, nameRedislock, 40, 10, 20, 0)
	mustContain(t, fmt.Sprint(b.cpuTable([]*report{r, newCycleReport()}).rows),
		"[client: redislock, ONE node 20 (10–40) none] [servers: redislock, ONE node 60 (30–120) none]")
}

func TestMeasuredRivalsAreComparedWithinEachRound(t *testing.T) {
	b, r := &bench{}, newCycleReport()
	costing(r, nameRedlock, 10, 20)
	costing(r, nameRueidislock, 10, 40)
	costing(r, nameRedsync, 300, 1000)
	costing(r, nameRedsyncFailFast, 500, 800)
	b.compareHealthy(r, 64)
	lines(t, b.comparisons,
		"64 callers, cycles/s: 35.0 (30.0–40.0) x redsync (best mode) (goal ≥ 16 x: reached)",
		"64 callers, cycles/s: 40.0 (30.0–50.0) x redsync (default) (goal ≥ 16 x: reached)",
		"64 callers, cycles/s: 1.50 (1.00–2.00) x rueidislock on ONE node (goal ≥ 1.4 x: reached)",
		"64 callers, CPU of client and servers, redsync (best mode): 35.0 (30.0–40.0) x redlock's (no goal)",
		"64 callers, CPU of client and servers, redsync (default): 40.0 (30.0–50.0) x redlock's (no goal)",
		"64 callers, CPU of client and servers, rueidislock on ONE node: 1.50 (1.00–2.00) x redlock's (no goal)",
		"64 callers, client CPU: 0.75 (0.50–1.00) x rueidislock on ONE node (goal ≤ 0.5 x: MISSED)",
		"64 callers, client CPU, redsync (best mode): 35.0 (30.0–40.0) x redlock's (goal ≥ 25 x: reached)")
}

func TestOutageRatiosNeedNoFailures(t *testing.T) {
	for _, bad := range []samples{{stuck: 1}, {failure: errFake}} {
		b, r := &bench{cfg: config{nodes: 5}}, newCycleReport()
		r.addCycles(rowBeforeOutage, samples{acquire: []time.Duration{2}, release: []time.Duration{2}})
		r.addCycles(b.outageRow(nameRedlock, 1), samples{acquire: []time.Duration{3}, release: []time.Duration{6}})
		bad.acquire, bad.release = []time.Duration{3}, []time.Duration{2}
		r.addCycles(b.outageRow(nameRedlock, 2), bad)
		b.compareOutage(r, 1)
		lines(t, b.comparisons,
			"1 caller, 1 node stopped, acquire p99: 1.50 x healthy (goal ≤ 2 x: reached)",
			"1 caller, 1 node stopped, release p99: 3.00 x healthy (goal ≤ 2 x: MISSED)",
			"1 caller, 2 nodes stopped, acquire p99: 1.50 x healthy (goal ≤ 2 x: MISSED), with failures",
			"1 caller, 2 nodes stopped, release p99: 1.00 x healthy (goal ≤ 2 x: MISSED), with failures",
		)
	}
}

func lines(t *testing.T, got []comparison, want ...string) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("got %v, want %v", got, want)
	}
	for i := range got {
		if got[i].String() != want[i] {
			t.Errorf("got  %s\nwant %s", got[i], want[i])
		}
	}
}
