package redistest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// installReporting puts a program on an empty PATH, which prints this for --version.
func installReporting(t *testing.T, dir, name, version string) string {
	path := filepath.Join(dir, name)
	require.NoError(t, os.WriteFile(path, []byte("#!/bin/sh\necho '"+version+" sha=00000000:0 bits=64'\n"), 0o700))
	t.Setenv("PATH", dir)
	t.Setenv("REDIS_SERVER", "")
	return path
}

func TestAServerBelowTheSupportedVersionCountsAsNone(t *testing.T) {
	for version, isSupported := range map[string]bool{
		"Redis server v=5.0.7": false, "Redis server v=6.0.16": false, "Redis server v=6.2.0": true, "Redis server v=10.0.1": true,
		"Server v=7.2.5": false, "Valkey server v=7.2.9": false, "Valkey server v=8.0.0": true, "something else": true,
	} {
		installReporting(t, t.TempDir(), "redis-server", version)
		_, err := Binary()
		require.Equal(t, isSupported, err == nil, "%s: %v", version, err)
	}
}

func TestAnOldServerIsNamedAndGivesWayUnlessItIsForced(t *testing.T) {
	dir := t.TempDir()
	old := installReporting(t, dir, "redis-server", "Redis server v=6.0.16")
	_, err := Binary()
	require.ErrorIs(t, err, ErrNoServer)
	require.ErrorContains(t, err, old+" is left out, because it has version 6.0.16")

	for _, want := range []string{installReporting(t, dir, "valkey-server", "Valkey server v=8.1.0"), old} {
		found, err := Binary()
		require.NoError(t, err)
		require.Equal(t, want, found)
		t.Setenv("REDIS_SERVER", "redis-server")
	}
}

func TestAServerInheritsNoLocaleAndLooksOldInAFolderWithASpace(t *testing.T) {
	NeedOldServers(t)
	dir := filepath.Join(t.TempDir(), "a b")
	require.NoError(t, os.Mkdir(dir, 0o700))
	t.Setenv("TMPDIR", dir)
	t.Setenv("LANG", "xx_XX.UTF-8")
	server := ForTest(t, 1, "--set-proc-title", "no")[0] // a title would overwrite the environment
	info, err := ask(server.addr, "INFO server")
	require.NoError(t, err)
	require.Regexp(t, `uptime_in_seconds:6\d\d`, info)
	environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", server.PID()))
	require.NoError(t, err)
	require.Contains(t, string(environment), "TMPDIR=")
	require.NotContains(t, string(environment), "LANG=")
}
