package child

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func waitUntilStopped(t *testing.T, pid int) {
	t.Helper()
	require.Eventually(t, func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return err == nil && strings.Contains(string(stat), ") T ")
	}, roletest.Patience, time.Millisecond)
}

func TestACommandStoppedByOthersMayGoOnLater(t *testing.T) {
	c, output := start(t, Config{
		Argv:    []string{"/bin/sh", "-c", "kill -STOP $$; echo on"},
		MayGoOn: func() bool { panic("we were not stopped") },
	})
	waitUntilStopped(t, c.pgid)
	require.NoError(t, syscall.Kill(c.pgid, syscall.SIGCONT))
	assert.Equal(t, "on\n", roletest.ReadLine(t, output))
	waitFor(t, c)
	assert.Zero(t, c.Status())
}

func TestTerminateReachesACommandThatIsStopped(t *testing.T) {
	c, _ := startScript(t, "kill -STOP $$")
	waitUntilStopped(t, c.pgid)
	require.NoError(t, c.Terminate())
	waitFor(t, c)
	assert.Equal(t, 128+int(syscall.SIGTERM), c.Status())
}

func TestACommandIsKilledWithUs(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, r.SetReadDeadline(time.Now().Add(roletest.Patience)))
	run := exec.Command(roletest.Program())
	run.Args = append(run.Args, roletest.Program())
	run.Env = append(roletest.Playing("run"), "ROLE_OF_COMMAND=hang")
	run.Stdout = w
	require.NoError(t, run.Start())
	require.NoError(t, w.Close())
	defer func() { _ = run.Wait() }()
	ready := make([]byte, len("ready\n"))
	_, err = r.Read(ready)
	require.NoError(t, err)
	require.NoError(t, run.Process.Kill())
	assert.Empty(t, roletest.ReadAll(t, r), "and the command has let go of the output")
}
