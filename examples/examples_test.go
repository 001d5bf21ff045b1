package examples_test

import (
	"bytes"
	"context"
	"flag"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/need"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8") // they mostly wait; -parallel is parsed later, and still decides
	os.Exit(m.Run())
}

func needGo(t *testing.T) {
	t.Helper()
	long.Test(t)
	need.Program(t, "go")
}

// build compiles a package, and returns the path of the program.
func build(t *testing.T, source string) string {
	t.Helper()
	needGo(t)
	program := filepath.Join(t.TempDir(), "program.exe")
	run(t, "go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", program, source)
	return program
}

// run returns the output of a program that must succeed.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	command := exec.CommandContext(ctx, program, args...)
	command.WaitDelay = time.Minute // after a timeout, its children may keep the output open
	output, err := command.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return string(output)
}

func TestTheExamplesTellTheirStories(t *testing.T) {
	t.Parallel()
	needGo(t)
	for _, example := range []struct {
		name, events, story string
		flags               []string
		servers             func(testing.TB, int, ...string) []*redistest.Server
	}{
		{
			name: "nightly", events: "night|writes|stop",
			story:   "night writes stop night night writes writes night",
			servers: redistest.ForTest, // on new ones, it would wait for its TTL of 20 s
		},
		{
			name: "leader", events: "leads|stop|lost|shutting",
			story:   "leads stop shutting leads shutting leads shutting",
			flags:   long.Size([]string{"-batch", "400ms"}, nil),
			servers: redistest.FreshForTest,
		},
		{
			name: "finish", events: "begins|deploy|records|skips",
			story:   "begins deploy begins records skips",
			flags:   []string{"-work", "100ms"},
			servers: redistest.ForTest,
		},
		{
			name: "partitions", events: "by instance",
			story:   "by instance by instance by instance by instance", // each is printed only when the shares are even
			servers: redistest.FreshForTest,
		},
	} {
		t.Run(example.name, func(t *testing.T) {
			t.Parallel()
			goRun := func(t *testing.T, args ...string) string { // unlike go build, it caches the linked program
				return run(t, "go", slices.Concat([]string{"run", "./" + example.name}, example.flags, args)...)
			}
			check := func(t *testing.T, args ...string) {
				output := goRun(t, args...)
				events := regexp.MustCompile(example.events).FindAllString(output, -1)
				require.Equal(t, example.story, strings.Join(events, " "), output)
			}
			t.Run("in memory", func(t *testing.T) {
				t.Parallel()
				check(t)
			})
			t.Run("on real servers", func(t *testing.T) {
				long.Test(t) // it takes seconds, to which new servers add a TTL
				t.Parallel()
				goRun(t, "-h") // or new servers would grow old while it is built
				check(t, "-nodes", strings.Join(redistest.URLs(example.servers(t, 3)), ","))
			})
			t.Run("on a Cluster", func(t *testing.T) {
				t.Parallel()
				check(t, "-nodes", redistest.ClusterForTest(t).URL())
			})
		})
	}
}

// The API reference gives an Example a Run button if go/doc can make a program of it. go test runs only those with an output.
func TestExamplesWithoutAnOutputRunAsPrograms(t *testing.T) {
	t.Parallel()
	needGo(t)
	var files []string
	for _, folders := range []string{".", "*", "contrib/*"} {
		found, _ := filepath.Glob(filepath.Join("..", folders, "example*_test.go")) // the patterns are valid
		files = append(files, found...)
	}
	require.Greater(t, len(files), 2)
	for _, file := range files {
		positions := token.NewFileSet()
		parsed, err := parser.ParseFile(positions, file, nil, parser.ParseComments)
		require.NoError(t, err)
		for _, example := range doc.Examples(parsed) {
			if example.Play == nil || example.Output != "" || example.EmptyOutput {
				continue
			}
			var program bytes.Buffer
			require.NoError(t, format.Node(&program, positions, example.Play))
			source := filepath.Join(t.TempDir(), "main.go")
			require.NoError(t, os.WriteFile(source, program.Bytes(), 0o600))
			run(t, "go", "run", "-C", filepath.Dir(file), source)
		}
	}
}
