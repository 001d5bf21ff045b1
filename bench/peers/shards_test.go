package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestAllLibrariesAreMeasuredOnACluster(t *testing.T) {
	if !redistest.CanPause() {
		t.Skip("servers cannot be paused on this system")
	}
	out := outputOf(t, "-shards 2 -callers 4 -d 100ms -rounds 1")
	mustContain(t, out, "\n2 shards; 1 round", "cycles/s, 4 callers", "longest healthy wait", "a ClusterClient")
	mustStandApart(t, out)
	for _, name := range []string{nameRedlock, nameRedsync, nameRedsyncAuto} {
		if got := cellsOf(out, name); len(got) != 5 || slices.Contains(got, "none") {
			t.Fatalf("%s lacks a figure: %q", name, got)
		}
	}
	if got := cellsOf(out, nameRedsync); got[3] != "0.0 kB/s" || got[4] != "0" {
		t.Errorf("redsync receives nothing while it holds a lock, and has no failure: %q", got)
	}
}

func TestLibrariesAreMeasuredWithTLS(t *testing.T) {
	if !redistest.CanPause() {
		t.Skip("servers cannot be paused on this system")
	}
	for setUp, names := range map[string][]string{
		"-nodes 3":  {nameRedlock, nameRedsyncAuto, nameRedislock, nameRueidislock, nameFloor},
		"-shards 2": {nameRedlock + "-do-fences", nameRedsync},
	} {
		out := outputOf(t, setUp+" -tls -callers 1 -d 100ms -rounds 1 -only "+strings.Join(names, ","))
		mustContain(t, out, "with TLS")
		for _, name := range names {
			if got := cellsOf(out, name); len(got) == 0 || got[0] == "0" || got[len(got)-1] != "0" {
				t.Errorf("%s: %s has no cycles, or has failed: %q", setUp, name, got)
			}
		}
	}
}
