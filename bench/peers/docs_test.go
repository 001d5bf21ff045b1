package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// docsStubs are what the examples of the docs take for given.
const docsStubs = `package docs

import "context"

func charge(context.Context) error       { return nil }
func writeReports(context.Context) error { return nil }
func step()                              {}

type oldLock interface {
	take(ctx context.Context, key string) (release func(), err error)
}
`

var docsImports = map[string]string{
	"context": "context", "errors": "errors", "fmt": "fmt", "log": "log", "time": "time",
	"redis": "github.com/redis/go-redis/v9", "redlock": "github.com/redlock-go/redlock",
	"redislock": "github.com/bsm/redislock", "redsync": "github.com/go-redsync/redsync/v4",
}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// Each page is a package; this module has all libraries that the pages name.
func TestTheExamplesOfTheDocsCompile(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	migration, err := filepath.Glob("../../docs/migration/*.md")
	if err != nil || len(migration) == 0 {
		t.Fatal("no pages in docs/migration:", err)
	}
	here, err := filepath.Abs(".")
	if err != nil {
		t.Fatal(err)
	}
	kept := t.TempDir()
	overlay := map[string]string{} // a file that the compiler is to see, and where it stands
	var packages []string
	add := func(dir, name, source string) {
		path := filepath.Join(kept, dir+"-"+name)
		if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		overlay[filepath.Join(here, "docs", dir, name)] = path
		if p := "./docs/" + dir; !slices.Contains(packages, p) {
			packages = append(packages, p)
		}
	}
	for _, page := range slices.Concat(pages, migration, []string{"../../README.md"}) {
		if filepath.Base(page) == "nodes.md" {
			continue // one program in several files; a test of its own runs it
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		dir := strings.NewReplacer("../", "", "/", "-", ".md", "").Replace(filepath.ToSlash(page))
		for i, block := range goBlock.FindAllSubmatch(text, -1) {
			source, name := string(block[1]), fmt.Sprintf("example%d.go", i)
			if strings.HasPrefix(source, "package ") {
				add(fmt.Sprint(dir, i), name, source)
				continue
			}
			add(dir, name, withImports(source))
			add(dir, "stubs.go", docsStubs)
		}
	}
	if len(packages) < 4 {
		t.Fatal("few pages have examples:", packages)
	}
	list, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(kept, "overlay.json")
	if err := os.WriteFile(file, list, 0o600); err != nil {
		t.Fatal(err)
	}
	// Unlike go build, this compiles the programs without linking them.
	args := append([]string{"list", "-export", "-buildvcs=false", "-overlay", file}, packages...)
	if output, err := exec.Command("go", args...).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}

// withImports makes a file of functions, or of statements that use ctx and locker and set err.
func withImports(source string) string {
	if !strings.Contains("\n"+source, "\nfunc ") {
		source = "func _(ctx context.Context, locker *redlock.Locker) (err error) {\n" + source + "return err\n}\n"
	}
	var imports strings.Builder
	for _, name := range slices.Sorted(maps.Keys(docsImports)) { // in a fixed order, for the build cache
		if regexp.MustCompile(`\b` + name + `\.`).MatchString(source) {
			fmt.Fprintf(&imports, "import %q\n", docsImports[name])
		}
	}
	return "package docs\n\n" + imports.String() + "\n" + source
}
