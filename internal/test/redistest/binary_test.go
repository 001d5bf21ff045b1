package redistest

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachProductIsFoundAndRedisComesFirst(t *testing.T) {
	onPath, programs := t.TempDir(), t.TempDir()
	t.Setenv("PATH", onPath)
	t.Setenv("ProgramFiles", programs)
	t.Setenv("REDIS_SERVER", "")
	install := func(dir, name string) {
		path := filepath.Join(dir, name)
		if runtime.GOOS == "windows" {
			path += ".exe"
		}
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(path, nil, 0o700))
		found, err := Binary()
		require.NoError(t, err)
		require.Equal(t, path, found)
	}
	if runtime.GOOS == "windows" {
		install(filepath.Join(programs, "Memurai"), "memurai")
	}
	for _, name := range []string{"valkey-server", "memurai", "redis-server"} {
		install(onPath, name)
	}
}

func TestAServerTellsWhichSwitchesItKnows(t *testing.T) {
	binary := ForTest(t, 1)[0].binary
	if os.Getenv(keeperAddress) != "" {
		t.Skip("only the keeper can start the program")
	}
	require.True(t, knowsSwitch(binary, "--protected-mode"))
	require.False(t, knowsSwitch(binary, "--no-such-mode"))
}

func TestAServerThatProtectsItsBusIsAllowedAPlainOne(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs a shell")
	}
	binary := filepath.Join(t.TempDir(), "redis-server")
	require.NoError(t, os.WriteFile(binary, []byte("#!/bin/sh\necho \"argument must be 'yes' or 'no'\"; exit 1\n"), 0o700))
	require.Equal(t, []string{"--cluster-enabled", "yes", "--cluster-bus-port-protected-mode", "no"},
		AllowPlainBus(binary, []string{"--cluster-enabled", "yes"}))
	require.Equal(t, []string{"--sentinel"}, AllowPlainBus(binary, []string{"--sentinel"}))
}
