package docs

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

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/need"
)

// docsStubs are what the examples of the docs take for given.
const docsStubs = `package docs

import ("context"; "crypto/tls"; "crypto/x509"; "database/sql")
import ("github.com/redis/go-redis/v9"; "github.com/redlock-go/redlock")

var client *redis.Client
var db *sql.DB
var lock *redlock.Lock
var id, key, token, day string
var urls, rows []string
var save, charge, billAndRecord func(context.Context, string) error
var isPaid, isRecorded func(context.Context, string) (bool, error)
var enqueue func(key, token string) error
var settle func(balance int64) int64
var roots *x509.CertPool
var clientCertificates []tls.Certificate
var latestPassword func() string
var latestCertificate func(*tls.CertificateRequestInfo) (*tls.Certificate, error)
var job, migrate, stay, consume func(context.Context, *redlock.Lock) error

func step(context.Context) {}
func alert(error)          {}
`

var docsImports = map[string]string{
	"context": "context", "errors": "errors", "fmt": "fmt", "log": "log", "time": "time", "url": "net/url", "tls": "crypto/tls",
	"os": "os", "signal": "os/signal", "syscall": "syscall", "slog": "log/slog", "http": "net/http",
	"rand": "math/rand/v2", "testing": "testing", "synctest": "testing/synctest",
	"redis": "github.com/redis/go-redis/v9", "redlock": "github.com/redlock-go/redlock",
	"redlocktest": "github.com/redlock-go/redlock/redlocktest",
	"redlockprom": "github.com/redlock-go/redlock/contrib/redlockprom",
	"prometheus":  "github.com/prometheus/client_golang/prometheus",
	"promhttp":    "github.com/prometheus/client_golang/prometheus/promhttp",
}

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

// Each page is a package. Checking types is enough, and the compiler would take seconds for each package that depends
// on go-redis.
func TestTheExamplesOfTheDocsCompile(t *testing.T) {
	long.Test(t)
	need.Program(t, "go")
	pages, err := filepath.Glob(root + "/docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	migration, err := filepath.Glob(root + "/docs/migration/*.md")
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
	for _, page := range slices.Concat(pages, migration, []string{root + "/README.md"}) {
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

// exportData finds the compiled packages in the build cache. It looks from the adapters' workspace, which also has the library.
func exportData(t *testing.T, imports []string) importer.Lookup {
	t.Helper()
	list := exec.Command("go", append([]string{"list", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, imports...)...)
	list.Dir, list.Env, list.Stderr = root+"/contrib", append(os.Environ(), "GOWORK=auto"), t.Output()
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
		source = "func _(ctx context.Context, locker *redlock.Locker) (err error) {\n{\n" + source + "}\nreturn err\n}\n"
	}
	var imports strings.Builder
	for name, path := range docsImports {
		if regexp.MustCompile(`\b` + name + `\.`).MatchString(source) {
			fmt.Fprintf(&imports, "import %q\n", path)
		}
	}
	return "package docs\n\n" + imports.String() + "\n" + source
}
