//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/need"
)

// tree is a shell line for three processes, one below the other, that ignore TERM; each writes its
// id.
const tree = `trap '' TERM; echo $$; sh -c 'trap "" TERM; echo $$; sh -c "trap \"\" TERM; echo \$\$; while :; do sleep 1; done"; true'; true`

// startTree runs the tree under redlock, and returns the ids of its processes.
func startTree(t *testing.T, nodes string) (c *exec.Cmd, pids []int) {
	t.Helper()
	c = redlockCommand(nodes, "", "run", "--ttl", "3s", "job", "--", "sh", "-c", tree)
	output := startWithOutput(t, c)
	for range 3 {
		pids = append(pids, readPID(t, output))
	}
	return c, pids
}

// keeperOf returns the process id of a redlock's keeper.
func keeperOf(t *testing.T, c *exec.Cmd) int {
	t.Helper()
	out, err := exec.Command("ps", "-A", "-o", "pid=,ppid=,args=").Output()
	if err != nil {
		need.Missing(t, "ps", err)
	}
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		if len(f) >= 4 && f[1] == strconv.Itoa(c.Process.Pid) && f[len(f)-1] == "keeper" {
			pid, err := strconv.Atoi(f[0])
			require.NoError(t, err)
			return pid
		}
	}
	require.FailNow(t, "there is no keeper")
	return 0
}

func TestAfterAKillOfRedlockAllThatTheCommandStartedIsGone(t *testing.T) {
	_, i := embedded(t, 3)
	c, pids := startTree(t, i.env["REDLOCK_NODES"])
	keeper := keeperOf(t, c)
	killed := time.Now()
	require.NoError(t, c.Process.Kill())
	_ = c.Wait()
	for _, pid := range append(pids, keeper) {
		awaitEnd(t, pid)
	}
	t.Logf("all gone %v after the kill", time.Since(killed).Round(time.Millisecond))
}

func TestAfterAKillOfTheKeeperRedlockEndsTheCommand(t *testing.T) {
	_, i := embedded(t, 3)
	c, pids := startTree(t, i.env["REDLOCK_NODES"])
	require.NoError(t, syscall.Kill(keeperOf(t, c), syscall.SIGKILL))
	for _, pid := range pids {
		awaitEnd(t, pid)
	}
	_ = c.Wait()
	assert.Equal(t, 128+int(syscall.SIGKILL), c.ProcessState.ExitCode())
}

func TestTheCommandOfARedlockThatWasStoppedIsGoneBeforeItsKey(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 1)
	c := redlockCommand(i.env["REDLOCK_NODES"], "witness", "run", "--ttl", witnessTTL, "job", "--",
		"sh", "-c", `"$0" "$1"; true`, roletest.Program(), servers[0].Addr()) // a child of the command
	output := startWithOutput(t, c)
	witness := readPID(t, output)
	require.NoError(t, c.Process.Signal(syscall.SIGSTOP))
	awaitEnd(t, witness)
	unlocked(t, "job", servers)
	require.NoError(t, c.Process.Signal(syscall.SIGCONT))
	assert.Empty(t, roletest.ReadAll(t, output))
	_ = c.Wait()
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
}

func TestTheKeeperEndsWithTheCommand(t *testing.T) {
	_, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "copy", "run", "job", "--", roletest.Program())
	stdin := startCopying(t, c)
	keeper := keeperOf(t, c)
	require.NoError(t, stdin.Close())
	require.NoError(t, c.Wait())
	awaitEnd(t, keeper)
}

func TestAScriptWithoutAnInterpreterIsRunByTheShell(t *testing.T) {
	_, i := embedded(t, 3)
	script := filepath.Join(t.TempDir(), "script")
	require.NoError(t, os.WriteFile(script, []byte("exit $1\n"), 0o700))
	got := runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "job", "--", script, "7")
	assert.Equal(t, 7, got.status, got.err)
}

func TestTheShellDoesNotTakeThePathOfAScriptForAnOption(t *testing.T) {
	_, i := embedded(t, 1)
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(dir, "testdata"), os.DirFS("testdata"))) // for the config file
	for _, name := range []string{"-e", "+e"} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte("exit 7\n"), 0o700))
		c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", name)
		c.Dir, c.Env = dir, append(c.Env, "PATH=.")
		output, _ := c.CombinedOutput()
		assert.Equal(t, 7, c.ProcessState.ExitCode(), "%s: %s", name, output)
	}
}
