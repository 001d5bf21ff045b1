package main

import (
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/internal/test/need"
)

// hidden runs a program as "su -" does, with a session and an environment of its own. It needs no root.
const hidden = `env -i "$(command -v setsid)" `

// needSetsid asks for that of util-linux, because the one of BusyBox has no flags.
func needSetsid(t *testing.T) { need.Program(t, "setsid", "-fw", "true") }

// sleeper prints its process id.
const sleeper = `/bin/sh -c 'echo $$; exec /bin/sleep 100'`

// afterExec makes c inherit a child that is not its own. That process is hidden, and its id is the first line of the output.
func afterExec(c *exec.Cmd) {
	c.Args = append([]string{"sh", "-c", hidden + `/bin/sleep 100 & echo $!; exec "$@"`, "sh"}, c.Args...)
	c.Path = "/bin/sh"
}

func TestAProcessWithItsOwnSessionAndEnvironmentEndsWithTheJob(t *testing.T) {
	needSetsid(t)
	for name, test := range map[string]struct {
		flag, job   string
		signal      syscall.Signal
		hasNeighbor bool
	}{
		"TERM":                        {job: hidden + "-fw " + sleeper, signal: syscall.SIGTERM},
		"TERM, and an orphan":         {job: hidden + "-f " + sleeper + "; sleep 100", signal: syscall.SIGTERM},
		"TERM after an exec":          {job: hidden + "-fw " + sleeper, signal: syscall.SIGTERM, hasNeighbor: true},
		"one child after an exec":     {job: "exec " + hidden + "-fw " + sleeper, signal: syscall.SIGTERM, hasNeighbor: true, flag: "--single-child"},
		"redlock is stopped":          {job: hidden + "-f " + sleeper + "; sleep 100", signal: syscall.SIGSTOP},
		"redlock is killed":           {job: "exec " + hidden + "-fw " + sleeper, signal: syscall.SIGKILL},
		"it is stopped after an exec": {job: hidden + "-fw " + sleeper, signal: syscall.SIGSTOP, hasNeighbor: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, i := embedded(t, 1)
			args := []string{"run", "--ttl", witnessTTL, "job", "--", "sh", "-c", test.job}
			if test.flag != "" {
				args = append([]string{"run", test.flag}, args[1:]...)
			}
			c := redlockCommand(i.env["REDLOCK_NODES"], "", args...)
			if test.hasNeighbor {
				afterExec(c)
			}
			output := startWithOutput(t, c)
			if test.hasNeighbor {
				neighbor := readPID(t, output)
				defer func() {
					assert.True(t, isRunning(neighbor), "the job has not started this process")
					_ = syscall.Kill(neighbor, syscall.SIGKILL)
				}()
			}
			job := readPID(t, output)
			if test.signal == syscall.SIGKILL {
				time.Sleep(3 * time.Second) // the keeper looks at least every two seconds, and shows nothing of it
			}
			require.NoError(t, c.Process.Signal(test.signal))
			if test.signal == syscall.SIGTERM {
				_ = c.Wait()
				require.False(t, isRunning(job), "it has outlived the lock")
			}
			awaitEnd(t, job)
			_, _ = c.Process.Kill(), c.Wait()
		})
	}
}

// Many workers drop their task at a second TERM.
func TestAHiddenProcessGetsOneTERMIfItsWrapperPassesThatOn(t *testing.T) {
	needSetsid(t)
	t.Parallel()
	const worker = `n=1000; trap "echo TERM; n=5" TERM; echo ready; while [ $n -gt 0 ]; do n=$((n-1)); /bin/sleep 0.1; done`
	const wrapper = `trap 'kill $!; wait $!; exit' TERM; ` + hidden + `/bin/sh -c "$0" & wait`
	for _, job := range [][]string{{"sh", "-c", wrapper, worker}, {"setsid", "-w", "sh", "-c", wrapper, worker}} {
		_, i := embedded(t, 1)
		c := redlockCommand(i.env["REDLOCK_NODES"], "", append([]string{"run", "--grace", "6s", "job", "--"}, job...)...)
		output := startWithOutput(t, c)
		require.Contains(t, roletest.ReadLine(t, output), "ready")
		require.NoError(t, c.Process.Signal(syscall.SIGTERM))
		require.Equal(t, "TERM\n", roletest.ReadAll(t, output), job[0])
		_ = c.Wait()
	}
}

func TestAHiddenProcessIsAskedToEndBeforeItIsKilled(t *testing.T) {
	needSetsid(t)
	t.Parallel()
	const worker = `trap "echo TERM; exit" TERM; echo ready; /bin/sleep 100 & wait`
	_, i := embedded(t, 1)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--grace", "6s", "job", "--", "sh", "-c", hidden+`-fw /bin/sh -c "$0"`, worker)
	output := startWithOutput(t, c)
	require.Contains(t, roletest.ReadLine(t, output), "ready")
	require.NoError(t, c.Process.Signal(syscall.SIGTERM))
	require.Equal(t, "TERM\n", roletest.ReadAll(t, output))
	_ = c.Wait()
}

func TestTheFirstProcessOfAContainerAsksAHiddenProcessToEnd(t *testing.T) {
	needSetsid(t)
	t.Parallel()
	const worker = `trap "echo TERM; exit" TERM; echo ready; /bin/sleep 100 & wait`
	_, i := embedded(t, 1)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--grace", "6s", "job", "--", "sh", "-c", hidden+`-fw /bin/sh -c "$0"`, worker)
	c = isolated(t, c, "--pid", "--fork", "--mount-proc")
	output := startWithOutput(t, c)
	require.Contains(t, roletest.ReadLine(t, output), "ready")
	require.NoError(t, syscall.Kill(childOf(t, c.Process.Pid), syscall.SIGTERM))
	require.Equal(t, "TERM\n", roletest.ReadAll(t, output))
	_ = c.Wait()
}
