// Package promises checks docs/stability.md against the real code of the commits in .ci/promises.txt.
// Its tests are skipped unless ".ci/run promises" has prepared those commits.
package promises

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// version names a folder in $PROMISES, which has the source in src and the programs beside it.
type version string

const current version = "current"

// commits returns the versions in a variable that scripts/promises sets.
func commits(t *testing.T, variable string) (all []version) {
	for commit := range strings.FieldsSeq(os.Getenv(variable)) {
		all = append(all, version(commit))
	}
	if all == nil {
		t.Skip("run by .ci/run promises")
	}
	return all
}

func released(t *testing.T) []version { return commits(t, "PROMISES_RELEASED") }

// formats returns the commits whose data must be understood, including the released ones.
func formats(t *testing.T) []version { return commits(t, "PROMISES_FORMATS") }

// forEach runs a test for each version, in parallel with all others, because they mostly wait.
func forEach(t *testing.T, versions []version, test func(t *testing.T, old version)) {
	t.Parallel()
	for _, old := range versions {
		t.Run(string(old), func(t *testing.T) {
			t.Parallel()
			test(t, old)
		})
	}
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

// bothWays pairs each version with the current one, in either order.
func bothWays(t *testing.T, versions []version, test func(t *testing.T, first, second version)) {
	forEach(t, versions, func(t *testing.T, old version) {
		t.Run("first", func(t *testing.T) { test(t, old, current) })
		t.Run("second", func(t *testing.T) { test(t, current, old) })
	})
}
