package main

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// userConfig returns the path of the user's config file, in an empty directory.
func userConfig(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	t.Setenv("XDG_CONFIG_HOME", home)
	require.NoError(t, os.Mkdir(filepath.Join(home, "redlock"), 0o700))
	return filepath.Join(home, "redlock", "config.yaml")
}

// obeyFileModes subjects this goroutine to the modes of files until the test ends, even if it runs as root.
// It gives up its capabilities but stays the same user, because no other user can enter a private TMPDIR.
func obeyFileModes(t *testing.T) {
	runtime.LockOSThread()
	thread := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var usual [2]unix.CapUserData
	require.NoError(t, unix.Capget(thread, &usual[0]))
	reduced := usual
	reduced[0].Effective &^= 1<<unix.CAP_DAC_OVERRIDE | 1<<unix.CAP_DAC_READ_SEARCH
	require.NoError(t, unix.Capset(thread, &reduced[0]))
	t.Cleanup(func() {
		require.NoError(t, unix.Capset(thread, &usual[0]))
		runtime.UnlockOSThread()
	})
}

func TestAnUnreadableConfigFileIsNamedWithTheCause(t *testing.T) {
	for cause, create := range map[string]func(path string) error{
		"permission denied":              func(path string) error { return os.WriteFile(path, nil, 0) },
		"it is a link to a missing file": func(path string) error { return os.Symlink("missing", path) },
	} {
		t.Run(cause, func(t *testing.T) {
			path := userConfig(t)
			require.NoError(t, create(path))
			_, i := embedded(t, 1)
			i.env["REDLOCK_CONFIG"] = ""
			obeyFileModes(t)

			got := i.run(t, "status", "job", "--node-timeout", "3s")
			assert.Contains(t, got.err, "warning: cannot read config file "+path+": "+cause)
			assert.Contains(t, got.out, "job")

			delete(i.env, "REDLOCK_NODES")
			got = i.run(t, "status", "job")
			assert.Equal(t, cli.ExitUsage, got.status)
			assert.Contains(t, got.err, "no nodes given; cannot read config file "+path+": "+cause)
		})
	}
}

func TestTheClosedHomeOfAnotherUserCausesNoWarning(t *testing.T) {
	dir := filepath.Dir(userConfig(t))
	require.NoError(t, os.Chmod(dir, 0))
	_, i := embedded(t, 1)
	i.env["REDLOCK_CONFIG"] = ""
	obeyFileModes(t)
	assert.NotContains(t, i.run(t, "status", "job", "--node-timeout", "3s").err, dir)
}
