package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// A second grant must show where it happens, or the zeros of the table say nothing.
func TestTrialsFindSecondGrantsAndRefusals(t *testing.T) {
	out := ran(t, "-trials -sections rolling,rolling-free -only redlock,redsync")
	for row, want := range map[string][]string{
		"three nodes restart empty in turn: second grants":      {"0 of 3", "3 of 3"},
		"three nodes restart empty in turn: a free key refused": {"3 of 3", "0 of 3"},
	} {
		if got := cellsOf(out, row); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", row, got, want)
		}
	}
}

func TestTrialsStopNodesAndResetConnections(t *testing.T) {
	if !redistest.CanPause() {
		t.Skip("Windows cannot stop a process")
	}
	out := ran(t, "-nodes 5 -trials -sections tie3,reset,stopped2 -only redlock")
	for _, row := range []string{
		"3 machines ask at once for a free key: nobody gets it", "all connections reset every 300 ms", "two nodes stopped",
	} {
		if got := cellsOf(out, row); len(got) != 1 || !strings.HasPrefix(got[0], "0 of ") {
			t.Errorf("%s: %q", row, got)
		}
	}
	out = ran(t, "-trials -sections stopped2 -only redislock")
	if got := cellsOf(out, "two nodes stopped"); !slices.Contains(got, "8 of 8") {
		t.Errorf("redislock knows one node, and that is stopped: %q", got)
	}
}
