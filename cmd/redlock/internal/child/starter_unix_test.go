//go:build unix

package child

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

func init() {
	roletest.Roles["announce"] = func(args []string) {
		cmd := Config{Argv: []string{"sh", "-c", "echo ran"}}.command()
		_ = startAnnounced(cmd, roletest.Program(), func(pid int) {
			switch args[0] {
			case "killed":
				_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
				select {}
			case "starter stopped":
				_ = syscall.Kill(pid, syscall.SIGSTOP)
			}
		})
	}
}

func TestCommandRunsOnlyAfterItsGroupIsAnnounced(t *testing.T) {
	for event, want := range map[string]string{"none": "ran\n", "killed": "", "starter stopped": "ran\n"} {
		_, output := play(t, "announce", event)
		assert.Equal(t, want, roletest.ReadAll(t, output), event)
	}
}

func TestStarterReportsWhyExecFailed(t *testing.T) {
	err := startAnnounced(exec.Command("/no/such/file"), roletest.Program(), func(int) {})
	assert.EqualError(t, err, "exec /no/such/file: no such file or directory")
	assert.Equal(t, ExitNotFound, NotStartedStatus(err))
}

func TestKeeperThatDoesNotReadNeverBlocksUs(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer func() { _ = r.Close() }()
	k := &keeper{pipe: w}
	const lines = 20000 // more than a pipe holds
	for range lines {
		k.tell("%099d", 0)
	}
	require.NoError(t, w.Close())
	got := len(roletest.ReadAll(t, r))
	assert.Positive(t, got)
	assert.Zero(t, got%100, "lines arrive whole")
}
