package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// inANewProcess starts the test again in a process of its own, and calls measure only there. A test that counts goroutines
// or the heap needs that, because timers outlive the tests that have set them. Those of a closed net.Pipe, and those that
// go-redis sets for each map of a Cluster, fire up to a minute later, and hundreds of them at once.
func inANewProcess(t *testing.T, measure func()) {
	t.Helper()
	const isNew = "REDLOCK_TEST_NEW_PROCESS"
	if os.Getenv(isNew) != "" {
		measure()
		return
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	program, err := os.Executable()
	require.NoError(t, err)
	child := exec.Command(program, "-test.v", "-test.run="+pattern)
	if deadline, ok := t.Deadline(); ok { // a child that hangs must print its stacks before this process times out
		child.Args = append(child.Args, "-test.timeout="+(time.Until(deadline)*9/10).String())
	}
	child.Env = append(os.Environ(), isNew+"=1")
	output, err := child.CombinedOutput()
	t.Logf("%s", output)
	require.NoError(t, err)
	if strings.Contains(string(output), "--- SKIP: "+t.Name()) {
		t.SkipNow()
	}
	require.Contains(t, string(output), "--- PASS: "+t.Name())
}
