package sim

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/test/long"
)

// TestTheSameSeedIsTheSameRun demands of each seed that its whole log repeats, to the nanosecond.
// If two events share an instant, the Go runtime draws their order, so a seed may have a few logs.
// A number or clock that is not seeded gives it a new one each time.
func TestTheSameSeedIsTheSameRun(t *testing.T) {
	long.Test(t)
	for seed, left := 1001, long.Size(4, 16); left > 0; seed++ {
		if p := newPlan(uint64(seed)); p.actors > 1 || p.hidden { // they share instants all the time
			continue
		}
		left--
		requireRepeat(t, seed)
	}
}

// mostLogs is how many different logs a seed may have: those of four pairs of simultaneous events.
const mostLogs = 16

// requireRepeat runs a seed until it writes a log for the second time.
func requireRepeat(t *testing.T, seed int) {
	t.Helper()
	dir := t.TempDir()
	var logs []string
	for len(logs) <= mostLogs {
		if output, failed := shipped(t).run(t, job{from: seed, seeds: 1, logs: dir}); failed {
			t.Fatal(output)
		}
		log := canonical(read(t, filepath.Join(dir, fmt.Sprint(seed))))
		if slices.Contains(logs, log) {
			return
		}
		logs = append(logs, log)
	}
	t.Fatalf("seed %d has another log in each of %d runs:\n%s", seed, len(logs), difference(logs[0], logs[1]))
}

func read(t *testing.T, file string) string {
	t.Helper()
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// difference shows where two logs part.
func difference(a, b string) string {
	first, again := strings.Split(a, "\n"), strings.Split(b, "\n")
	i := 0
	for i < min(len(first), len(again)) && first[i] == again[i] {
		i++
	}
	around := func(lines []string) string { return strings.Join(lines[max(0, i-5):min(len(lines), i+4)], "\n") }
	return "--- first\n" + around(first) + "\n--- again\n" + around(again)
}

// canonical sorts the lines of each instant. Callers that are woken together may be in any order in
// a batch.
func canonical(log string) string {
	lines := strings.SplitAfter(log, "\n")
	slices.SortStableFunc(lines, func(a, b string) int {
		i, j := instant(a), instant(b)
		return cmp.Or(cmp.Compare(len(i), len(j)), cmp.Compare(i, j), cmp.Compare(a, b))
	})
	return strings.Join(lines, "")
}

// instant returns the time of a line as text.
func instant(line string) string {
	at, _, _ := strings.Cut(line, "ms  ")
	return strings.TrimLeft(at, " ")
}
