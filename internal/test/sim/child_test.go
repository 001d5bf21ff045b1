package sim

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

const root = "../../.." // the library

// module is what the import paths of the library begin with.
const module = "github.com/redlock-go/redlock"

// seeding are the changes to the library that make runs repeatable. Its random numbers and the order
// of its workers come from package jitter.
var seeding = []mutation{
	{anyGo, `"math/rand/v2"`, `rand "` + module + `/internal/test/sim/jitter"`},
	{"rest.go", "rand.Float64)", "func() float64 { return rand.Float64For(w.request.owner) })"},
	{"rest.go", "rand.Float64()", "rand.Float64For(w.request.owner)"},
	{"search.go", "type search struct {", "type search struct {\n	owner string"},
	{"search.go", "s := search{", "s := search{owner: q.owner,"},
	{"search.go", "rand.IntN(", "rand.IntNFor(s.owner, "},
	{"search.go", "rand.Perm(", "rand.PermFor(s.owner, "},
	{"internal/node/worker.go", "import (\n", "import (\n	rand \"" + module + "/internal/test/sim/jitter\"\n"},
	{"internal/node/worker.go", "runtime.Gosched()", "rand.Yield(runtime.Gosched, n.Index)"},
	// at the start
	{"internal/node/worker.go", "	defer close(n.exited)\n", "	defer close(n.exited)\n	rand.Yield(nil, n.Index)\n"},

	// The pulse finds out that this process was stopped, which does not happen here. Fewer beats will
	// do: they took a quarter of the time.
	{"internal/node/pulse.go", "elapsed + beatPeriod", "elapsed + 10*beatPeriod"},
	{"internal/node/pulse.go", "AfterFunc(beatPeriod", "AfterFunc(10*beatPeriod"},
}

// anyGo stands for every Go file of the module.
const anyGo = "*.go"

// mutation replaces a text in a file of the library, named by its path from the module's root. The
// text is there exactly once. Mutations for seeding replace all places.
type mutation struct{ file, old, new string }

// child is a build of this package's tests over a copy of the library.
type child struct {
	t      *testing.T
	binary string
}

// build compiles the tests with a copy of the library, changed by the mutations and by seeding.
func build(t *testing.T, race bool, mutations ...mutation) *child {
	t.Helper()
	return &child{t, compile(t, race, seeded, mutations...)}
}

// compile compiles these tests over a copy of the library. change returns the new text of each
// file, before the mutations.
func compile(t *testing.T, race bool, change func(t *testing.T, file, text string) string,
	mutations ...mutation) (binary string) {
	t.Helper()
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command: the library's jitter cannot be seeded in this process")
	}
	dir := t.TempDir()
	binary = filepath.Join(dir, "sim.test.exe")
	args := []string{"test", "-c", "-vet=off", "-overlay", overlay(t, dir, change, mutations), "-o", binary}
	args = append(args, "-ldflags=-s -w", "-gcflags="+module+"/...=-dwarf=false") // builds take most of a control's time
	if race {
		args = append(args, "-race")
	}
	cmd := exec.CommandContext(t.Context(), "go", append(args, ".")...)
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, output)
	}
	return binary
}

// overlay writes the changed files to dir, and their list for go build -overlay.
func overlay(t *testing.T, dir string, change func(t *testing.T, file, text string) string, mutations []mutation) string {
	t.Helper()
	absolute, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	replace, used := make(map[string]string), make(map[string]bool)
	for _, file := range librarysFiles(t) {
		before, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		after := change(t, file, string(before))
		for _, m := range mutations {
			if m.file == file {
				used[file], after = true, m.apply(t, after)
			}
		}
		if after == string(before) {
			continue
		}
		copied := filepath.Join(dir, strings.ReplaceAll(file, "/", "+"))
		replace[filepath.Join(absolute, filepath.FromSlash(file))] = copied
		write(t, copied, []byte(after))
	}
	for _, m := range mutations {
		if !used[m.file] {
			t.Fatalf("there is no %s any more; adapt the control to the library", m.file)
		}
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "overlay.json"), list)
	return filepath.Join(dir, "overlay.json")
}

// librarysFiles returns the paths of the library's Go and Lua files. It leaves out tests, other
// modules and the simulator.
func librarysFiles(t *testing.T) (files []string) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch _, module := os.Stat(filepath.Join(root, path, "go.mod")); {
		case err != nil:
			return err
		case d.IsDir() && path != "." && (module == nil || path == "internal/test/sim" || strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case d.IsDir() || strings.HasSuffix(path, "_test.go"):
		case strings.HasSuffix(path, ".go") || strings.HasSuffix(path, ".lua"):
			files = append(files, path)
		}
		return nil
	})
	if err != nil || len(files) == 0 {
		t.Fatalf("no files of the library in %s: %v", root, err)
	}
	return files
}

// seeded makes the replacements of seeding in the text of a file.
func seeded(t *testing.T, file, text string) string {
	t.Helper()
	for _, m := range seeding {
		switch {
		case m.file == anyGo && strings.HasSuffix(file, ".go"):
		case m.file != file:
			continue
		case !strings.Contains(text, m.old):
			t.Fatalf("%s has not got %q any more; adapt seeding to the library", m.file, m.old)
		}
		text = strings.ReplaceAll(text, m.old, m.new)
	}
	return text
}

func (m mutation) apply(t *testing.T, text string) string {
	t.Helper()
	if n := strings.Count(text, m.old); n != 1 {
		t.Fatalf("%s has the text to mutate %d times, not once:\n%s\nadapt the control to the library",
			m.file, n, m.old)
	}
	return strings.Replace(text, m.old, m.new, 1)
}

func write(t *testing.T, file string, data []byte) {
	t.Helper()
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// run runs TestSeeds in one single-threaded process for each processor, since two threads in one
// bubble are slower. It returns their output, and whether one has failed. A failure ends the
// others.
func (c *child) run(environment ...string) (output string, failed bool) {
	c.t.Helper()
	processes := min(runtime.GOMAXPROCS(0), number(c.t, envSeeds, usualSeeds()))
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	outputs := make([]bytes.Buffer, processes)
	var group sync.WaitGroup
	var fails atomic.Bool
	for i := range processes {
		cmd := exec.CommandContext(ctx, c.binary, "-test.run", "^TestSeeds$")
		cmd.Env = append(append(os.Environ(), "GOGC=800", "GODEBUG=adaptivestackstart=1"), environment...)
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1", envChild+"=1", fmt.Sprintf("%s=%d/%d", envShare, i, processes))
		cmd.Stdout, cmd.Stderr = &outputs[i], &outputs[i]
		group.Go(func() {
			if err := cmd.Run(); err != nil && ctx.Err() == nil {
				fmt.Fprintln(&outputs[i], err)
				fails.Store(true)
				stop()
			}
		})
	}
	group.Wait()
	for i := range outputs {
		output += outputs[i].String()
	}
	return output, fails.Load()
}
