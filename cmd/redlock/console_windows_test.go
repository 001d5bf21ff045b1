package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

func init() {
	roletest.Roles["explorer"] = func(args []string) {
		c := exec.Command(args[0], args[1:]...)
		c.Env, c.Stdout = roletest.Playing("redlock"), os.Stdout
		_ = c.Run() // the output tells
	}
	roletest.Roles["debugged"] = func(args []string) { // survives Ctrl-Break, as PowerShell does in its debugger
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
		node := redis.NewClient(&redis.Options{Addr: args[0], ReadTimeout: roletest.Patience})
		fmt.Println(os.Getpid())
		for node.Exists(context.Background(), "job").Val() == 1 {
			time.Sleep(5 * time.Millisecond)
		}
		fmt.Println("the job has outlived its key")
	}
}

func TestRedlockRunsWhenExplorerStartsIt(t *testing.T) {
	program, err := os.ReadFile(roletest.Program())
	require.NoError(t, err)
	explorer := filepath.Join(t.TempDir(), "explorer.exe") // cobra goes by the name of the parent
	require.NoError(t, os.WriteFile(explorer, program, 0o700))
	c := exec.Command(explorer, roletest.Program(), "version")
	c.Env = roletest.Playing("explorer")
	output, err := c.Output()
	require.NoError(t, err)
	assert.Contains(t, string(output), "redlock version")
}

// startDebugged returns a redlock, its output and a handle of its running job.
func startDebugged(t *testing.T, flags ...string) (c *exec.Cmd, output *bufio.Reader, job windows.Handle) {
	t.Helper()
	servers, i := embedded(t, 1)
	args := append([]string{"run", "--ttl", "5s"}, flags...) // the shortest TTL with the default reserve
	args = append(args, "job", "--", roletest.Program(), servers[0].Addr())
	c = redlockCommand(i.env["REDLOCK_NODES"], "debugged", args...)
	output = startWithOutput(t, c)
	var pid uint32
	_, err := fmt.Sscan(roletest.ReadLine(t, output), &pid)
	require.NoError(t, err)
	job, err = windows.OpenProcess(windows.SYNCHRONIZE, false, pid)
	require.NoError(t, err)
	t.Cleanup(func() { _ = windows.CloseHandle(job) })
	return c, output, job
}

func TestJobThatSurvivesCtrlBreakIsGoneBeforeItsKey(t *testing.T) {
	t.Parallel()
	c, output, _ := startDebugged(t, "--max-hold", "6s")
	assert.Empty(t, roletest.ReadAll(t, output))
	_ = c.Wait()
	assert.Equal(t, cli.ExitLost, c.ProcessState.ExitCode())
}

func TestJobOfASuspendedRedlockIsGoneBeforeItsKey(t *testing.T) {
	t.Parallel()
	c, output, job := startDebugged(t)
	resume := roletest.Suspend(t, c.Process)
	event, err := windows.WaitForSingleObject(job, uint32(roletest.Patience.Milliseconds()))
	require.NoError(t, err)
	require.EqualValues(t, windows.WAIT_OBJECT_0, event, "the job has not ended")
	resume()
	assert.Empty(t, roletest.ReadAll(t, output))
	assert.Error(t, c.Wait())
}
