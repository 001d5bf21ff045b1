package child

import (
	"bufio"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/internal/test/need"
)

func TestMain(m *testing.M) {
	if os.Getenv(roletest.Variable) == "" {
		need.Shell()
	}
	roletest.Main(m)
}

// start starts a child whose output can be read; reading ends when all that have it have ended.
func start(t *testing.T, config Config) (*Child, *bufio.Reader) {
	t.Helper()
	r, w, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { _ = r.Close() })
	_ = r.SetReadDeadline(time.Now().Add(roletest.Patience)) // where pipes cannot have one, the test's own limit is left
	config.stdout = w
	c, err := Start(config)
	require.NoError(t, w.Close())
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = c.Kill()
		<-c.Done()
	})
	return c, bufio.NewReader(r)
}

func play(t *testing.T, role string, args ...string) (*Child, *bufio.Reader) {
	t.Helper()
	return start(t, Config{Argv: append([]string{roletest.Program()}, args...), Env: roletest.Playing(role)})
}

func waitFor(t *testing.T, c *Child) {
	t.Helper()
	select {
	case <-c.Done():
	case <-time.After(roletest.Patience):
		require.FailNow(t, "the command has not ended")
	}
}

func TestTheStatusIsTheCommandsOwn(t *testing.T) {
	for _, want := range []int{0, 3, 255} {
		c, _ := play(t, "exit", strconv.Itoa(want))
		waitFor(t, c)
		assert.Equal(t, want, c.Status())
	}
}

func TestACommandHasTheEnvironmentAndTheFilesItIsGiven(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte("input,"), 0o600))
	stdin, err := os.Open(path)
	require.NoError(t, err)
	defer stdin.Close()
	r, stderr, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()

	c, output := start(t, Config{
		Argv:  []string{roletest.Program()},
		Env:   append(roletest.Playing("copy"), "FOR_STDOUT=variable,", "FOR_STDERR=error"),
		stdin: stdin, stderr: stderr,
	})
	require.NoError(t, stderr.Close())
	waitFor(t, c)
	assert.Equal(t, "variable,input,", roletest.ReadAll(t, output))
	assert.Equal(t, "error", roletest.ReadAll(t, r))
}

func TestKillEndsACommandWithItsGrandchildren(t *testing.T) {
	c, output := play(t, "tree")
	require.Equal(t, "ready\n", roletest.ReadLine(t, output))
	require.NoError(t, c.Kill())
	waitFor(t, c)
	assert.NotZero(t, c.Status())
	assert.Empty(t, roletest.ReadAll(t, output), "and the grandchild has let go of the output")
}

func TestSignalsForACommandThatHasEndedGoNowhere(t *testing.T) {
	c, _ := play(t, "exit", "0")
	waitFor(t, c)
	assert.NoError(t, c.Forward(os.Interrupt))
	assert.NoError(t, c.Terminate())
	assert.NoError(t, c.Kill())
	assert.Zero(t, c.Status())
}

func TestStatusesOfCommandsThatCannotBeStartedAreThoseOfShells(t *testing.T) {
	directory := t.TempDir()
	noProgram := filepath.Join(directory, "noprogram.exe")
	require.NoError(t, os.WriteFile(noProgram, []byte("no\x00program"), 0o700))
	for _, tc := range []struct {
		name, command string
		want          int
	}{
		{"not on PATH", "redlock-test-no-such-command", 127},
		{"no such file", filepath.Join(directory, "missing"), 127},
		{"not a program", noProgram, 126},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c, err := Start(Config{Argv: []string{tc.command}})
			require.Nil(t, c)
			require.Error(t, err)
			assert.Equal(t, tc.want, NotStartedStatus(err), err)
		})
	}
}
