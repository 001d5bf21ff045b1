// Package promises checks docs/stability.md against the real code of the release in .ci/promises.txt, and against
// literal data. The tests that need the release are skipped unless ".ci/run promises" has built it.
package promises

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// version names a folder in $PROMISES, which has the source in src and the programs beside it.
type version string

const (
	old     version = "released"
	current version = "current"
)

// needsRelease skips a test unless both versions are built. It runs the test in parallel with all others, because they
// mostly wait.
func needsRelease(t *testing.T) {
	if os.Getenv("PROMISES") == "" {
		t.Skip("run by .ci/run promises")
	}
	t.Parallel()
	redistest.NeedOldServers(t)
}

func (v version) path(name string) string {
	return filepath.Join(os.Getenv("PROMISES"), string(v), name)
}

type outcome struct {
	stdout, stderr string
	status         int
}

// run runs a program of this version to its end, without the variables of the developer's shell.
func (v version) run(t *testing.T, program string, args ...string) outcome {
	t.Helper()
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(v.path(program), args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = &stdout, &stderr, []string{"PATH=" + os.Getenv("PATH")}
	err := cmd.Run()
	require.NotNil(t, cmd.ProcessState, err)
	return outcome{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

// output is run for a program that must succeed.
func (v version) output(t *testing.T, program string, args ...string) string {
	t.Helper()
	o := v.run(t, program, args...)
	require.Zero(t, o.status, "%s %s %v: %s", v, program, args, o.stderr)
	return o.stdout
}

// bothWays runs a test with the two versions in either order.
func bothWays(t *testing.T, test func(t *testing.T, first, second version)) {
	needsRelease(t)
	t.Run("released first", func(t *testing.T) { test(t, old, current) })
	t.Run("current first", func(t *testing.T) { test(t, current, old) })
}
