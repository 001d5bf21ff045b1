package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/internal/test/need"
)

const stoppedToo = "the processes that it started were stopped too"

// waitingScript prints its own process id and that of its step, which survives a hang-up.
const waitingScript = `echo $$; /bin/sh -c 'trap "" HUP; echo $$; exec /bin/sleep 100'; echo done`

// eachWaitingScript runs test with several commands that run waitingScript.
func eachWaitingScript(t *testing.T, test func(t *testing.T, run *exec.Cmd)) {
	for name, command := range map[string][]string{
		"bash":        {"bash", "-c", waitingScript},
		"sh":          {"sh", "-c", waitingScript},
		"an outer sh": {"sh", "-c", `sh -c "$0"; exit $?`, waitingScript},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			need.Program(t, command[0])
			_, i := embedded(t, 1)
			test(t, redlockCommand(i.env["REDLOCK_NODES"], "", append([]string{"run", "job", "--"}, command...)...))
		})
	}
}

func TestAJobWhoseScriptIsKilledLeavesNoStepRunning(t *testing.T) {
	t.Parallel()
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGHUP} {
		eachWaitingScript(t, func(t *testing.T, run *exec.Cmd) {
			var said strings.Builder
			run.Stderr, run.WaitDelay = &said, time.Second
			output := startWithOutput(t, run)
			script, step := readPID(t, output), readPID(t, output)
			require.NoError(t, syscall.Kill(script, signal))
			_ = run.Wait() // the status tells
			require.False(t, isRunning(step), "the step has outlived the lock after %v", signal)
			require.Equal(t, 128+int(signal), run.ProcessState.ExitCode())
			require.Contains(t, said.String(), stoppedToo)
		})
	}
}

func TestAJobWhoseTerminalHangsUpLeavesNoStepRunning(t *testing.T) {
	t.Parallel()
	eachWaitingScript(t, func(t *testing.T, run *exec.Cmd) {
		keyboard, terminal := roletest.NewTerminal(t)
		run.Stdin, run.Stderr = terminal, terminal
		run.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
		output := startWithOutput(t, run)
		_, step := readPID(t, output), readPID(t, output)
		require.NoError(t, keyboard.Close())
		_ = run.Wait() // the status tells
		require.False(t, isRunning(step), "the step has outlived the lock")
		require.Equal(t, 128+int(syscall.SIGHUP), run.ProcessState.ExitCode())
	})
}

func TestADaemonOutlivesItsJobUnlessThatWasKilled(t *testing.T) {
	t.Parallel()
	for end, survives := range map[string]bool{
		"exit 0": true, "exit 1": true, "exit 138": true, "exit 255": true,
		"kill -INT $$": true, "kill -QUIT $$": true, "kill -PIPE $$": true,
		"exit 143": false, "kill -USR1 $$": false, "kill -ALRM $$": false,
	} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			_, i := embedded(t, 1)
			file := filepath.Join(t.TempDir(), "pid")
			job := `ulimit -c 0; /bin/sleep 100 >/dev/null 2>&1 & echo $! >"$0"; ` + end
			got := runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "--close", "job", "--", "sh", "-c", job, file)
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			var daemon int
			_, err = fmt.Sscan(string(text), &daemon)
			require.NoError(t, err)
			require.Equal(t, survives, isRunning(daemon))
			require.Equal(t, !survives, strings.Contains(got.err, stoppedToo), got.err)
			if survives {
				require.NoError(t, syscall.Kill(daemon, syscall.SIGKILL))
			}
		})
	}
}

func TestAKilledJobWithoutOtherProcessesEndsInSilence(t *testing.T) {
	t.Parallel()
	_, i := embedded(t, 1)
	require.Equal(t, outcome{143, "", ""}, runRedlock(t, i.env["REDLOCK_NODES"], "", "run", "job", "--", "sh", "-c", "kill $$"))
}
