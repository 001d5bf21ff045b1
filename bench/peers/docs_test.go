package main

import (
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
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

import ("context"; "github.com/redis/go-redis/v9"; "github.com/redlock-go/redlock")

var client *redis.Client
var job, migrate, compact func(context.Context, *redlock.Lock) error

func isPaid(context.Context, string) (bool, error) { return false, nil }
func charge(context.Context, string) error         { return nil }
func writeReports(context.Context) error           { return nil }
func step()                                        {}

type oldLock interface {
	take(ctx context.Context, key string) (release func(), err error)
}
`

var docsImports = map[string]string{
	"context": "context", "errors": "errors", "fmt": "fmt", "log": "log", "time": "time", "url": "net/url",
	"redis": "github.com/redis/go-redis/v9", "redlock": "github.com/redlock-go/redlock",
	"redislock": "github.com/bsm/redislock", "redsync": "github.com/go-redsync/redsync/v4",
}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// Each page is a package; this module has all libraries that the pages name. Checking types is
// enough, and the compiler would take seconds for each package that depends on go-redis.
func TestTheExamplesOfTheDocsCompile(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	migration, err := filepath.Glob("../../docs/migration/*.md")
	if err != nil || len(migration) == 0 {
		t.Fatal("no pages in docs/migration:", err)
	}
	positions, packages := token.NewFileSet(), map[string][]*ast.File{}
	var imports []string
	add := func(pkg, name, source string) {
		file, err := parser.ParseFile(positions, name, source, 0)
		if err != nil {
			t.Fatal(err)
		}
		packages[pkg] = append(packages[pkg], file)
		for _, spec := range file.Imports {
			imports = append(imports, strings.Trim(spec.Path.Value, `"`))
		}
	}
	for _, page := range slices.Concat(pages, migration, []string{"../../README.md"}) {
		if filepath.Base(page) == "nodes.md" {
			continue // package redlocktest runs its listing
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, block := range goBlock.FindAllSubmatch(text, -1) {
			source, name := string(block[1]), fmt.Sprintf("%s, example %d", page, i+1)
			if strings.HasPrefix(source, "package ") {
				add(name, name, source)
				continue
			}
			if packages[page] == nil {
				add(page, "stubs", docsStubs)
			}
			add(page, name, withImports(source))
		}
	}
	if len(packages) < 4 {
		t.Fatal("few pages have examples:", len(packages))
	}
	config := types.Config{Importer: importer.ForCompiler(positions, "gc", exportData(t, imports))}
	for name, files := range packages {
		if _, err := config.Check(name, positions, files, nil); err != nil {
			t.Error(err)
		}
	}
}

// exportData finds the compiled packages in the build cache.
func exportData(t *testing.T, imports []string) importer.Lookup {
	t.Helper()
	list := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, imports...)...)
	list.Stderr = t.Output()
	listed, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(listed)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return func(path string) (io.ReadCloser, error) { return os.Open(files[path]) }
}

// withImports makes a file of functions, or of statements that use ctx and locker and set err.
func withImports(source string) string {
	if !strings.Contains("\n"+source, "\nfunc ") {
		source = "func _(ctx context.Context, locker *redlock.Locker) (err error) {\n" + source + "return err\n}\n"
	}
	var imports strings.Builder
	for name, path := range docsImports {
		if regexp.MustCompile(`\b` + name + `\.`).MatchString(source) {
			fmt.Fprintf(&imports, "import %q\n", path)
		}
	}
	return "package docs\n\n" + imports.String() + "\n" + source
}
