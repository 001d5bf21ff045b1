package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/internal/address"
)

// readConfig reads the named config file, else that of the user, else that of the machine. Only a
// named file has to be there and readable: a service may have the home of another user.
func (a *App) readConfig() (s Settings, skipped []skippedFile, err error) {
	if named := cmp.Or(a.Nodes.config, a.Getenv("REDLOCK_CONFIG")); named != "" {
		text, err := os.ReadFile(named)
		if err != nil {
			return Settings{}, nil, WrongSettings(fmt.Errorf("config file: %w", err))
		}
		s, err = a.configOf(named, text)
		return s, nil, err
	}
	for _, path := range a.configPlaces() {
		text, err := os.ReadFile(path)
		switch {
		case err == nil:
			s, err = a.configOf(path, text)
			return s, skipped, err
		case errors.Is(err, fs.ErrPermission):
			skipped = append(skipped, skippedFile{path: path, cause: fs.ErrPermission.Error()})
		case errors.Is(err, fs.ErrNotExist) && isListed(path):
			skipped = append(skipped, skippedFile{path: path, cause: "it is a link to a missing file"})
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, syscall.ENOTDIR): // HOME=/dev/null is not rare
		default:
			return Settings{}, nil, WrongSettings(fmt.Errorf("config file: %w", err))
		}
	}
	return Settings{}, skipped, nil
}

// skippedFile is a config file in a usual place that could not be read.
type skippedFile struct{ path, cause string }

func (f skippedFile) String() string { return "cannot read config file " + f.path + ": " + f.cause }

// isListed reports whether a directory is known to have an entry for path.
func isListed(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// warnOfSkipped names the skipped files that are known to exist, since one may set a prefix, and so select other
// locks. A closed directory, like the home of another user, need not have a file at all.
func (a *App) warnOfSkipped(skipped []skippedFile) {
	for _, f := range skipped {
		if isListed(f.path) {
			fmt.Fprintf(a.Err, "redlock: warning: %s; its settings are not used: make it readable, "+
				"or name another file with --config\n", f)
		}
	}
}

func (a *App) configPlaces() (paths []string) {
	if dir, err := os.UserConfigDir(); err == nil {
		paths = append(paths, filepath.Join(dir, "redlock", "config.yaml"))
	}
	if dir := cmp.Or(a.Getenv("ProgramData"), `C:\ProgramData`); runtime.GOOS == "windows" {
		return append(paths, filepath.Join(dir, "redlock", "config.yaml"))
	}
	return append(paths, "/etc/redlock/config.yaml")
}

func (a *App) configOf(path string, text []byte) (Settings, error) {
	var root *cobra.Command
	if a.Command != nil {
		root = a.Command.Root()
	}
	s, err := parseConfig(text, root)
	if err != nil {
		return Settings{}, WrongSettings(fmt.Errorf("config file %s: %w", path, err))
	}
	s.file, s.source, s.prefixSource, s.passwordSource = path, path, path, path
	if holdsPassword(s) && isReadByAll(path) {
		fmt.Fprintf(a.Err, "redlock: warning: every user of this machine can read the password in %s; "+
			"run chmod o-r on it\n", path)
	}
	return s, nil
}

func isReadByAll(path string) bool {
	info, err := os.Stat(path)
	return err == nil && runtime.GOOS != "windows" && info.Mode().IsRegular() && info.Mode()&0o004 != 0
}

func holdsPassword(s Settings) bool {
	return s.Password != "" || slices.ContainsFunc(elementsOf(strings.Join(s.Nodes, ",")), func(node string) bool {
		if !address.HasScheme(node) {
			node = "redis://" + node
		}
		u, err := url.Parse(node)
		if err != nil {
			return false
		}
		_, has := u.User.Password()
		return has
	})
}

// where names the place in which a setting was given: a line of the config file, or else its flag.
func (s Settings) where(setting string) string {
	if line, ok := s.lines[setting]; ok {
		return fmt.Sprintf("config file %s: line %d: %s", s.file, line, setting)
	}
	if setting == "nodes" {
		return s.source
	}
	return "--" + setting
}
