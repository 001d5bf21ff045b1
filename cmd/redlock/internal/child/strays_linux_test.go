package child

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAProcessIsMarkedAlsoWhileItChangesItsProgram(t *testing.T) {
	const again = `exec /bin/sh -c "$0" "$0"`
	mark := fmt.Sprint("MARK=", os.Getpid())
	daemon := exec.Command("/bin/sh", "-c", again, again)
	daemon.Env = []string{"BEFORE=" + strings.Repeat("x", 2000), mark}
	require.NoError(t, daemon.Start())
	t.Cleanup(func() { _, _ = daemon.Process.Kill(), daemon.Wait() })
	for look := range 1000 {
		require.True(t, isMarked(daemon.Process.Pid, mark), "look %d", look)
	}
	require.False(t, isMarked(os.Getpid(), mark))
}

func TestAProcessWithoutAnEnvironmentIsNotWaitedFor(t *testing.T) {
	bare := exec.Command("/bin/sleep", "100")
	bare.Env = []string{}
	require.NoError(t, bare.Start())
	t.Cleanup(func() { _, _ = bare.Process.Kill(), bare.Wait() })
	require.False(t, isMarked(bare.Process.Pid, "MARK=1"))
	require.True(t, hasNoEnvironment(bare.Process.Pid))
	require.False(t, hasNoEnvironment(os.Getpid()))
}
