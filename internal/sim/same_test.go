package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheSameSeedIsTheSameRun compares the logs of seeds that are run twice. The library is left
// without one thing: after a connection broke, it pings the server over several connections of a
// hidden pool at the same instant. Their order is random. Once in a hundred seeds two other events
// share an instant, so a few seeds may differ. A new source of chance changes most of them.
func TestTheSameSeedIsTheSameRun(t *testing.T) {
	c := build(t, false, mutation{"internal/node/bridge.go", "o.useUpIdle(ctx)", ""})
	var dirs [2]string
	for i := range dirs {
		dirs[i] = t.TempDir()
		if output, failed := c.run(envSeeds+"=50", envFrom+"=1001", envDir+"="+dirs[i]); failed {
			t.Fatal(output)
		}
	}
	files, err := filepath.Glob(filepath.Join(dirs[0], "*"))
	if err != nil || len(files) == 0 {
		t.Fatal("no logs", err)
	}
	differ := 0
	for _, file := range files {
		first, again := canonical(read(t, file)), canonical(read(t, filepath.Join(dirs[1], filepath.Base(file))))
		if digest(first) != digest(again) {
			differ++
			t.Logf("seed %s is not the same run each time:\n%s", filepath.Base(file), difference(first, again))
		}
	}
	if differ > len(files)/12 {
		t.Errorf("%d of %d seeds are not the same run each time", differ, len(files))
	}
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
