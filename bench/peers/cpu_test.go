package main

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// costing returns a series whose rounds cost the client so many µs per cycle, and the servers three
// times as much. One of the two cycles of each round ends late.
func costing(micros ...float64) *series {
	s := &series{}
	for _, m := range micros {
		used := cpuTime{5 + 2e-6*m, 7 + 6e-6*m}.since(cpuTime{5, 7})
		s.add(samples{cycles: 1, release: make([]time.Duration, 2), cpu: used, length: time.Second})
	}
	return s
}

func TestCPUTableSeparatesClientAndServers(t *testing.T) {
	b := &bench{cfg: config{callers: []int{1, 64}, only: []string{nameRedislock}}}
	got := fmt.Sprint(b.cpuTable(results{
		{nameRedislock, 1, 0}: costing(40, 10, 20), {nameRedislock, 64, 0}: costing(0),
	}).rows)
	want := "[[client: redislock, ONE node 20 (10–40) none] [servers: redislock, ONE node 60 (30–120) none]]"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestClientCPUIsComparedWithinEachRound(t *testing.T) {
	got := fmt.Sprint(cpuComparisons(results{
		{nameRedlock, 64, 0}: costing(10, 20), {nameRueidislock, 64, 0}: costing(10, 40),
		{nameRedsync, 64, 0}: costing(300, 900), {nameRedsyncFailFast, 64, 0}: costing(500, 800),
	}))
	for _, want := range []string{
		"0.75 (0.50–1.00) x rueidislock on ONE node (goal ≤ 0.5 x: MISSED)",
		"35.0 (30.0–40.0) x redlock's (goal ≥ 25 x: reached)",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("missing %q in %s", want, got)
		}
	}
}
