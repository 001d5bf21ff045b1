package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// costing adds rounds in which a cycle costs the client so many µs, and the servers three times as much.
// Half of the cycles end late.
func costing(r *report, row string, micros ...float64) {
	for _, m := range micros {
		used := cpuTime{5 + 2e-6*m, 7 + 6e-6*m}.since(cpuTime{5, 7})
		r.addCycles(row, samples{cycles: 1, release: make([]time.Duration, 2), cpu: used})
	}
}

func TestCPUTableSeparatesClientAndServers(t *testing.T) {
	b, r := &bench{cfg: config{callers: []int{1, 64}, only: []string{nameRedislock}}}, newCycleReport()
	costing(r, nameRedislock, 40, 10, 20, 0)
	mustContain(t, fmt.Sprint(b.cpuTable([]*report{r, newCycleReport()}).rows),
		"[client: redislock, ONE node 20 (10–40) none] [servers: redislock, ONE node 60 (30–120) none]")
}

func TestDoIsComparedWithThePlainCycleOfTheSameRound(t *testing.T) {
	var out strings.Builder
	b, r := &bench{cfg: config{only: []string{nameRedlock, "redlock-do"}}, out: output{Writer: &out}}, newCycleReport()
	costing(r, nameRedlock, 10, 40, 20)
	costing(r, "redlock-do", 30, 40, 30)
	b.printDoRatios(r, 64)
	if got := fmt.Sprint(cellsOf(out.String(), "redlock-do")); got != "[1.50 (1.00–3.00) 1.50 (1.00–3.00)]" {
		t.Errorf("%s in\n%s", got, &out)
	}
}
