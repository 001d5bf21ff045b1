package main

import (
	"os"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The machines of a trial are this program again.
func TestMain(m *testing.M) {
	if isChild() {
		main()
		return
	}
	os.Exit(m.Run())
}

func TestEveryLibraryRunsItsCyclesOnRealServers(t *testing.T) {
	out := ran(t, "-d 20ms -rounds 1 -callers 1")
	mustContain(t, out, "| rueidislock ", "rueidislock: rueidis/rueidislock, TryWithContext",
		"`cd bench/peers && go run .", "GOMAXPROCS", "3 redis-servers", "| client: floor ", "| servers: redlock ",
		"| client: redlock-do-500-permits ", "| client: redsync-auto ", "| client: redislock-auto, ONE node ",
		"relative to TryAcquire and Release")
	mustStandApart(t, out)
}

func TestEachRoundTripHasATable(t *testing.T) {
	out := ran(t, "-rtt 2ms,5ms -callers 1,4 -d 20ms -rounds 1 -only redlock,redsync,floor")
	mustContain(t, out, "\n2ms away, callers", "\n5ms away, callers")
	if got := cellsOf(out, "4"); len(got) != 4 || got[2] != "none" {
		t.Errorf("the floor serves one caller: %q", got)
	}
}

func TestEachPaceHasATable(t *testing.T) {
	out := ran(t, "-every 5ms,20ms -d 40ms -rounds 1 -only redlock,redislock,rueidislock")
	mustContain(t, out, "\none lock every 5ms, 8 locks in a turn", "\none lock every 20ms, 2 locks in a turn", "CPU/lock")
	mustStandApart(t, out)
	if got := cellsOf(out, "redlock"); len(got) != 4 || got[2] == "none" || got[3] != "0" {
		t.Errorf("redlock has a time to acquire, and no failure: %q", got)
	}
}

// ran runs the command on three real servers and returns its output.
func ran(t *testing.T, args string) string {
	t.Helper()
	return outputOf(t, "-nodes 3 "+args)
}

// outputOf runs the command with exactly these arguments.
func outputOf(t *testing.T, args string) string {
	t.Helper()
	redistest.ForTest(t, 1) // skips where there is no server
	cfg, err := parseFlags(strings.Fields(args), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	cfg.plan = shortPlan
	var out strings.Builder
	if err := run(t.Context(), cfg, &out); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	return out.String()
}

func mustContain(t *testing.T, out string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(out, want) {
			t.Errorf("missing %q in\n%s", want, out)
		}
	}
}

// mustStandApart checks that each table has an empty line before and after it, without which GitHub shows none, or
// takes what follows for a row.
func mustStandApart(t *testing.T, out string) {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(out), "\n")
	for i := 1; i < len(lines); i++ {
		before, now := strings.HasPrefix(lines[i-1], "|"), strings.HasPrefix(lines[i], "|")
		if before != now && lines[i-1] != "" && lines[i] != "" {
			t.Errorf("no empty line between\n%s\n%s", lines[i-1], lines[i])
		}
	}
}

// cellsOf returns the cells beside a row's name.
func cellsOf(out, row string) []string {
	for line := range strings.Lines(out) {
		cells := strings.Split(strings.Trim(line, "| \n"), "|")
		for i, cell := range cells {
			cells[i] = strings.TrimSpace(cell)
		}
		if cells[0] == row {
			return cells[1:]
		}
	}
	return nil
}
