package examples_test

import (
	"context"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// build compiles a package or a file, and returns the path of the program.
func build(t *testing.T, source string) string {
	t.Helper()
	if testing.Short() {
		t.Skip("builds a program")
	}
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	program := filepath.Join(t.TempDir(), "program.exe")
	run(t, "go", "build", "-buildvcs=false", "-ldflags=-w", "-o", program, source)
	return program
}

// run returns the output of a program that must succeed.
func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	output, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	return string(output)
}

func TestTheExamplesTellTheirStories(t *testing.T) {
	for _, example := range []struct{ name, events, story string }{
		{"orders", "charges|paid|stop", "charges paid paid stop charges paid paid"},
		{"nightly", "night|writes|stop", "night writes stop night writes night writes writes night"},
		{"leader", "leads|stop|lost|shutting", "leads stop shutting leads shutting leads shutting"},
	} {
		t.Run(example.name, func(t *testing.T) {
			t.Parallel()
			program := build(t, "./"+example.name)
			check := func(t *testing.T, args ...string) {
				output := run(t, program, args...)
				events := regexp.MustCompile(example.events).FindAllString(output, -1)
				require.Equal(t, example.story, strings.Join(events, " "), output)
			}
			check(t)
			t.Run("on new servers", func(t *testing.T) {
				check(t, "-nodes", strings.Join(redistest.URLs(redistest.FreshForTest(t, 3)), ","))
			})
		})
	}
}
