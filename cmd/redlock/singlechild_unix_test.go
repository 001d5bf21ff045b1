//go:build unix

package main

import (
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// forkingWorker has a task that ends with a line of input, and a helper that it forgets. It says which signals it gets.
const forkingWorker = `exec 3<&0 2>&-
trap 'echo worker got TERM' TERM; trap 'echo worker got USR1' USR1
sh -c 'trap "echo helper got TERM" TERM; echo $$; while :; do sleep .05; done' &
sh -c 'echo $$; read line <&3 && echo task finished' &
task=$!; while kill -0 $task; do sleep .05; done`

func TestRealSingleChildLetsAWorkerFinishItsTaskAndThenEndsTheRest(t *testing.T) {
	t.Parallel()
	server := redistest.ForTest(t, 1)[0]
	c := redlockCommand(server.Addr(), "", "run", "--single-child", "--grace", "3s", "job", "--", "sh", "-c", forkingWorker)
	input, err := c.StdinPipe()
	require.NoError(t, err)
	output := startWithOutput(t, c)
	pids := []int{readPID(t, output), readPID(t, output)}
	require.NoError(t, c.Process.Signal(syscall.SIGUSR1))
	require.Equal(t, "worker got USR1\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Process.Signal(syscall.SIGTERM))
	require.Equal(t, "worker got TERM\n", roletest.ReadLine(t, output))
	_, err = io.WriteString(input, "done\n")
	require.NoError(t, err)
	require.Equal(t, "task finished\n", roletest.ReadLine(t, output))
	require.Equal(t, "helper got TERM\n", roletest.ReadLine(t, output))
	requireEndBeforeTheLock(t, server, pids)
	awaitExit(t, c)
	require.Zero(t, c.ProcessState.ExitCode())
}

func TestRealSingleChildStillEndsAllProcessesBeforeTheLockDoes(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	for name, limit := range map[string]string{"lost": "1h", "max-hold": "6s"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.ForTest(t, 1)
			c := redlockCommand(nodeList(servers), "", "run", "--single-child", "--ttl", "6s", "--max-hold", limit, "job",
				"--", "sh", "-c", `trap "" TERM; sleep 600 & echo $!; echo $$; wait`)
			output := startWithOutput(t, c)
			pids := []int{readPID(t, output), readPID(t, output)}
			require.NoError(t, c.Process.Signal(syscall.SIGTERM))
			if name == "lost" {
				require.NoError(t, client(t, servers[0].Addr()).Do(t.Context(), "acl", "setuser", "default", "-@scripting").Err())
			}
			requireEndBeforeTheLock(t, servers[0], pids)
			awaitExit(t, c)
			require.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
		})
	}
}

func TestRealSingleChildEndsTheRestIfAnotherSignalKillsTheCommand(t *testing.T) {
	t.Parallel()
	server := redistest.ForTest(t, 1)[0]
	c := redlockCommand(server.Addr(), "", "run", "--single-child", "job", "--", "sh", "-c", `sleep 60 & echo $!; wait`)
	pid := readPID(t, startWithOutput(t, c))
	require.NoError(t, c.Process.Signal(syscall.SIGUSR1))
	requireEndBeforeTheLock(t, server, []int{pid})
	awaitExit(t, c)
	require.Equal(t, 128+int(syscall.SIGUSR1), c.ProcessState.ExitCode())
}

// requireEndBeforeTheLock waits until the key is free, and checks that none of the processes runs then.
func requireEndBeforeTheLock(t *testing.T, server *redistest.Server, pids []int) {
	observer := client(t, server.Addr())
	require.Eventually(t, func() bool { return observer.Exists(t.Context(), "job").Val() == 0 }, time.Minute, time.Millisecond)
	for _, pid := range pids {
		require.False(t, isRunning(pid), pid)
	}
}
