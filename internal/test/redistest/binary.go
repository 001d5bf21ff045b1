package redistest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
)

// ErrNoServer means that no server program was found.
var ErrNoServer = errors.New("redistest: no redis-server, memurai or valkey-server on PATH " +
	"(Debian, Ubuntu: apt-get install redis-server; macOS: brew install redis; Windows: install Memurai)")

// Binary returns the server program to start: the one in REDIS_SERVER, a path or a name on PATH, or else the first of
// redis-server, memurai and valkey-server that is installed. An error matches [ErrNoServer].
func Binary() (path string, err error) {
	paths, err := binaries()
	return paths[0], err
}

// binaries returns at least one path. REDIS_SERVER may be a list as PATH is one: servers that are started together are
// then of all these versions.
func binaries() (paths []string, err error) {
	named := filepath.SplitList(os.Getenv("REDIS_SERVER"))
	if len(named) == 0 {
		path, err := firstInstalled()
		return []string{path}, err
	}
	for _, name := range named {
		path, missing := exec.LookPath(name)
		paths, err = append(paths, path), errors.Join(err, missing)
	}
	if err != nil {
		return paths, fmt.Errorf("%w; REDIS_SERVER: %w", ErrNoServer, err)
	}
	return paths, nil
}

func firstInstalled() (string, error) {
	names := []string{"redis-server", "memurai", "valkey-server"}
	if dir := os.Getenv("ProgramFiles"); runtime.GOOS == "windows" && dir != "" {
		names = append(names, filepath.Join(dir, "Memurai", "memurai.exe")) // its installer may leave PATH alone
	}
	for _, name := range names {
		if path, err := exec.LookPath(name); err == nil {
			return path, nil
		}
	}
	return "", ErrNoServer
}
