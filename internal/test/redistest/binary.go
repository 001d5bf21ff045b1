package redistest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/test/cleanenv"
)

// ErrNoServer means that no server program of a supported version was found.
var ErrNoServer = errors.New("redistest: no supported redis-server, memurai or valkey-server on PATH " +
	"(Debian, Ubuntu: apt-get install redis-server; macOS: brew install redis; Windows: install Memurai)")

// Binary returns the server program to start: the one in REDIS_SERVER, a path or a name on PATH, or else the first of
// redis-server, memurai and valkey-server that is installed in a supported version. An error matches [ErrNoServer].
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
	none := ErrNoServer
	for _, name := range names {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		version := unsupportedVersion(path)
		if version == "" {
			return path, nil
		}
		none = fmt.Errorf("%w; %s is left out, because it has version %s, and redlock needs Redis 6.2 or Valkey 8 "+
			"(REDIS_SERVER forces it)", none, path, version)
	}
	return "", none
}

// tooOld matches what a server that is older than docs/stability.md allows prints for --version.
var tooOld = regexp.MustCompile(`(?m)^(?:Redis server v=((?:[1-5]\.\d+|6\.[01])\.\d+)|(?:Valkey s|S)erver v=(7\.\d+\.\d+))`)

// verdicts has the results of unsupportedVersion, by path.
var verdicts sync.Map

// unsupportedVersion returns the version of a server program that is too old, and "" for any other program. Memurai is not
// asked, because it numbers its versions differently.
func unsupportedVersion(path string) string {
	if version, ok := verdicts.Load(path); ok {
		return version.(string)
	}
	var version string
	if !strings.HasPrefix(strings.ToLower(filepath.Base(path)), "memurai") {
		ask := exec.Command(path, "--version")
		ask.Env = cleanenv.Environ()
		output, _ := ask.Output() // a program that does not run fails its start, which tells more
		if match := tooOld.FindStringSubmatch(string(output)); match != nil {
			version = match[1] + match[2]
		}
	}
	verdicts.Store(path, version)
	return version
}

// AllowPlainBus returns a server's arguments, with what this program needs to join a Cluster without TLS. Redis 8.12 does
// not start without that setting, and servers that do not know the setting do not start with it.
func AllowPlainBus(binary string, args []string) []string {
	const setting = "--cluster-bus-port-protected-mode"
	if !slices.Contains(args, "--cluster-enabled") || !knowsSwitch(binary, setting) {
		return args
	}
	return slices.Concat(args, []string{setting, "no"})
}

// knowsSwitch reports whether a server program has this setting of yes or no. It gives the setting another value, and reads
// the complaint. Without a port, the program ends even if it has no complaint.
func knowsSwitch(binary, setting string) bool {
	ask := exec.Command(binary, "--port", "0", setting, "maybe")
	ask.Env = cleanenv.Environ()
	output, _ := ask.CombinedOutput() // it always fails
	return strings.Contains(string(output), "must be 'yes' or 'no'")
}
