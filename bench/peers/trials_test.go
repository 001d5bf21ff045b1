package main

import (
	"slices"
	"strings"
	"testing"
)

// A second grant must show where it happens, or the zeros of the table say nothing.
func TestTrialsFindSecondGrantsAndRefusals(t *testing.T) {
	out := ran(t, "-trials -sections restart,rolling-free -only redlock,redsync")
	for row, want := range map[string][]string{
		"lock on a bare quorum, a node restarts empty: second grants": {"0 of 3", "3 of 3"},
		"three nodes restart empty in turn: a free key refused":       {"3 of 3", "0 of 3"},
	} {
		if got := cellsOf(out, row); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", row, got, want)
		}
	}
}

func TestTrialsStopNodesAndProcesses(t *testing.T) {
	if !canStop {
		t.Skip("Windows cannot stop a process")
	}
	out := ran(t, "-trials -sections tie3,process,stopped1,scripts -only redlock")
	for _, row := range []string{
		"3 machines ask at once for a free key: nobody gets it", "the process stopped for 300 ms, again and again", "one node stopped",
		"scripts flushed every 20 ms",
	} {
		if got := cellsOf(out, row); len(got) != 1 || !strings.HasPrefix(got[0], "0 of ") {
			t.Errorf("%s: %q", row, got)
		}
	}
	out = ran(t, "-trials -sections stopped1 -only redislock")
	if got := cellsOf(out, "one node stopped"); !slices.Contains(got, "8 of 8") {
		t.Errorf("redislock knows one node, and that is stopped: %q", got)
	}
}
