package child

import (
	"bufio"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	roletest.Roles["keeper"] = func([]string) { Keep(os.Stdin) }
	roletest.Roles["console"] = func([]string) {
		if _, err := windows.GetConsoleCP(); err == nil {
			os.Exit(1)
		}
	}
}

func keeperPlaying(role string) *exec.Cmd {
	return &exec.Cmd{Path: roletest.Program(), Env: roletest.Playing(role)}
}

// startKept returns once a command with a keeper and a child runs.
func startKept(t *testing.T) (*Child, *bufio.Reader) {
	t.Helper()
	c, output := start(t, Config{
		Argv: []string{roletest.Program()}, Env: roletest.Playing("tree"),
		Keeper: keeperPlaying("keeper"), GoOn: time.Hour,
	})
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	return c, output
}

func TestKeeperKillsTheWholeJobWhenItsTimeIsOver(t *testing.T) {
	c, output := startKept(t)
	c.GoOn(0)
	waitFor(t, c)
	assert.Equal(t, killedStatus, c.Status())
	assert.Empty(t, roletest.ReadAll(t, output))
	assert.NotNil(t, c.keeper.cmd.ProcessState, "the keeper has ended")
}

func TestSuspendedKeeperDoesNotBlockUs(t *testing.T) {
	c, _ := startKept(t)
	roletest.Suspend(t, c.keeper.cmd.Process)
	for range 10_000 { // more than the pipe holds
		c.GoOn(time.Hour)
	}
	require.NoError(t, c.Kill())
	waitFor(t, c)
}

func TestKeeperDoesNotKeepTheJobAlive(t *testing.T) {
	c, _ := startKept(t)
	c.mu.Lock()
	err := windows.CloseHandle(c.job) // as the end of this process would
	c.job = 0
	c.mu.Unlock()
	require.NoError(t, err)
	waitFor(t, c)
}

func TestKeeperHasNoConsole(t *testing.T) {
	k, err := startKeeper(keeperPlaying("console"))
	require.NoError(t, err)
	defer k.dismiss()
	require.NoError(t, k.cmd.Wait())
}
