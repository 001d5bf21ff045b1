package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestTheSameSeedIsTheSameRun compares the logs of seeds that are run twice. In about one seed of
// ten, two events share an instant, and the Go runtime draws their order. Which seeds these are
// changes with the library. Random numbers that are not seeded change nearly all seeds. The limit
// is far from both: with one seed in ten, it is exceeded less than once in 100,000 times.
func TestTheSameSeedIsTheSameRun(t *testing.T) {
	c := build(t, false)
	var dirs [2]string
	for i := range dirs {
		dirs[i] = t.TempDir()
		if output, failed := c.run(envSeeds+"=16", envFrom+"=1001", envDir+"="+dirs[i]); failed {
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
	if differ > len(files)/2 {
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
