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
