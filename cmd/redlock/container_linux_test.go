package main

import (
	"bytes"
	"fmt"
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
)

// isolated runs a command in namespaces of its own, as containers do; flags are those of
// unshare(1).
func isolated(t *testing.T, c *exec.Cmd, flags ...string) *exec.Cmd {
	t.Helper()
	flags = append([]string{"--user", "--map-root-user"}, flags...)
	if out, err := exec.Command("unshare", append(flags, "true")...).CombinedOutput(); err != nil {
		t.Skipf("needs namespaces: %v: %s", err, out)
	}
	inside := exec.Command("unshare", append(flags, c.Args...)...)
	inside.Env = c.Env
	return inside
}

// zombies counts the processes below another one that nobody has waited for.
func zombies(t *testing.T, below int) (n int) {
	t.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	require.NoError(t, err)
	for _, path := range stats {
		stat, _ := os.ReadFile(path) // it may have gone
		_, rest, _ := strings.Cut(string(stat), ") ")
		if strings.HasPrefix(rest, fmt.Sprintf("Z %d ", below)) {
			n++
		}
	}
	return n
}

// childOf waits for the child of a process, and returns its id.
func childOf(t *testing.T, pid int) (child int) {
	t.Helper()
	require.Eventually(t, func() bool {
		out, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
		child, _ = strconv.Atoi(strings.TrimSpace(string(out)))
		return child != 0
	}, roletest.Patience, time.Millisecond)
	return child
}

func TestTheFirstProcessOfAContainerWaitsForOrphans(t *testing.T) {
	_, i := embedded(t, 3)
	c := isolated(t, redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--",
		"sh", "-c", "for i in $(seq 100); do (sleep 0.01 &); done; echo ready; sleep 100"), "--pid", "--fork", "--mount-proc")
	output := startWithOutput(t, c)
	redlock := childOf(t, c.Process.Pid)
	assert.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.Eventually(t, func() bool { return zombies(t, redlock) == 0 }, roletest.Patience, 10*time.Millisecond)

	asked := time.Now()
	require.NoError(t, syscall.Kill(redlock, syscall.SIGTERM))
	_ = c.Wait()
	assert.Equal(t, 128+int(syscall.SIGTERM), c.ProcessState.ExitCode())
	t.Logf("it ended %v after it was asked to", time.Since(asked).Round(time.Millisecond))
}

func TestTheFirstProcessOfAContainerWaitsForOrphansWhileItWaitsForTheLock(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	// The orphan is there before redlock, which takes the place of the shell.
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--wait", "forever", "job", "--", "true")
	c.Args = append([]string{"sh", "-c", `(sleep 100 &); exec "$0" "$@"`}, c.Args...)
	c = isolated(t, c, "--pid", "--fork", "--mount-proc")
	require.NoError(t, withMessages(t, c).Start())
	require.Eventually(t, func() bool { return servers[0].CommandCount() > 0 }, roletest.Patience, time.Millisecond)
	redlock := childOf(t, c.Process.Pid)
	orphan := childOf(t, redlock)
	require.NoError(t, syscall.Kill(orphan, syscall.SIGKILL))
	assert.Eventually(t, func() bool { return syscall.Kill(orphan, 0) == syscall.ESRCH }, roletest.Patience, time.Millisecond)
	require.NoError(t, syscall.Kill(redlock, syscall.SIGTERM))
	_ = c.Wait()
	assert.Equal(t, 128+int(syscall.SIGTERM), c.ProcessState.ExitCode())
}

// newHostName is the environment variable with which the test binary renames the host. Only real root may write the
// name to /proc, and hostname(1) refuses odd names.
const newHostName = "ISOLATED_TEST_HOST_NAME"

func init() {
	if name := os.Getenv(newHostName); name != "" {
		if err := syscall.Sethostname([]byte(name)); err != nil {
			panic(err)
		}
	}
}

func TestAnyNameOfTheHostWillDo(t *testing.T) {
	_, i := embedded(t, 3)
	c := isolated(t, redlockCommand(i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "echo $REDLOCK_TOKEN"), "--uts")
	c.Env = append(c.Env, newHostName+"=my host")
	output, err := c.CombinedOutput()
	assert.NoError(t, err, "%s", output)
	assert.Regexp(t, `^my\Shost:`, string(output))
}

func TestAHomeThatCannotBeReadIsPassedOver(t *testing.T) {
	_, i := embedded(t, 3)
	home := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(home, ".config"), 0o000))
	if os.Getuid() == 0 {
		_ = os.Chown(filepath.Join(home, ".config"), 12345, 12345) // nobody in the namespace, so its root may not read it
	}
	run := func(env ...string) (status int, text string) {
		c := redlockCommand(i.env["REDLOCK_NODES"], "exit", "run", "job", "--", roletest.Program(), "0")
		if os.Getuid() == 0 { // any other user is locked out as it is, and would own the folder as the namespace's root
			c = isolated(t, c)
		}
		c.Env = append(append(c.Env, "HOME="+home, "XDG_CONFIG_HOME="), env...)
		out, _ := c.CombinedOutput()
		return c.ProcessState.ExitCode(), string(out)
	}
	status, text := run("REDLOCK_CONFIG=")
	assert.Zero(t, status, text)
	status, text = run("REDLOCK_CONFIG=" + filepath.Join(home, ".config", "redlock", "config.yaml"))
	assert.Equal(t, cli.ExitUsage, status, "a file that was named must be read")
	assert.Contains(t, text, "permission denied")
}

func TestADaemonEndsWithItsJob(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 3)
	job := `setsid sh -c 'trap "" TERM; echo $$; while :; do sleep 1; done' & sleep 100`
	for name, end := range map[string]func(t *testing.T, c *exec.Cmd){
		"redlock is killed":    func(t *testing.T, c *exec.Cmd) { require.NoError(t, c.Process.Kill()) },
		"the keeper is killed": func(t *testing.T, c *exec.Cmd) { require.NoError(t, syscall.Kill(keeperOf(t, c), syscall.SIGKILL)) },
		"the time is over":     func(*testing.T, *exec.Cmd) {},
	} {
		t.Run(name, func(t *testing.T) {
			maxHold := "1h" // a limit that ended the job first would hide the effect of a kill
			if name == "the time is over" {
				maxHold = "3s"
			}
			c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--max-hold", maxHold, "job"+strconv.Itoa(len(name)), "--", "sh", "-c", job)
			daemon := readPID(t, startWithOutput(t, c))
			end(t, c)
			awaitEnd(t, daemon)
			_ = c.Wait()
		})
	}
}

func TestTheLockIsReleasedWhenAllProcessesOfAStoppedJobHaveEnded(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	// The command ends at once. A helper tidies up for a moment. Its daemon does not listen, and tells
	// its id only after the helper has set its trap.
	job := `(trap 'sleep 0.3; echo tidy; exit' TERM
		setsid sh -c 'trap "" TERM; echo $$; while :; do sleep 1; done' &
		while :; do sleep 0.01; done) & sleep 100`
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--grace", "5s", "job", "--", "sh", "-c", job)
	output := startWithOutput(t, c)
	daemon := readPID(t, output)
	require.NoError(t, c.Process.Signal(syscall.SIGTERM))
	assert.Equal(t, "tidy\n", roletest.ReadLine(t, output))
	assert.GreaterOrEqual(t, holders("job", servers), 2, "the daemon runs")
	_ = c.Wait()
	assert.Equal(t, 128+int(syscall.SIGTERM), c.ProcessState.ExitCode())
	awaitEnd(t, daemon)
	unlocked(t, "job", servers)
}

func TestRunTellsOfProcessesThatRunOnWithoutTheLock(t *testing.T) {
	_, i := embedded(t, 3)
	for job, told := range map[string]bool{
		"true":                                false,
		"sleep 100 >&- 2>&- & echo $!":        true,
		"setsid sleep 100 >&- 2>&- & echo $!": true,
	} {
		got := runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "-v", "--close", "job", "--", "sh", "-c", job)
		assert.Equal(t, told, strings.Contains(got.err, "run on without the lock"), "%s: %s", job, got.err)
		if pid, err := strconv.Atoi(strings.TrimSpace(got.out)); err == nil {
			assert.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
	}
}

func TestTheKeeperOutlivesWhatIsSentToAllProcessesOfRedlock(t *testing.T) {
	_, i := embedded(t, 3)
	c := redlockCommand(i.env["REDLOCK_NODES"], "copy", "run", "job", "--", roletest.Program())
	stdin := startCopying(t, c)
	keeper := keeperOf(t, c)
	require.Eventually(t, func() bool { // it takes its name, and is deaf to signals, a moment after its start
		name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", keeper))
		return err == nil && string(name) == "lock-keeper\n"
	}, roletest.Patience, time.Millisecond, "killall redlock misses it")
	commandLine, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", keeper))
	require.NoError(t, err)
	assert.False(t, bytes.Contains(commandLine, []byte("redlock")), "pkill -f redlock misses it")
	for _, s := range []syscall.Signal{syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGHUP} { // systemctl kill
		require.NoError(t, syscall.Kill(keeper, s))
	}
	require.NoError(t, stdin.Close())
	assert.NoError(t, c.Wait())
}
