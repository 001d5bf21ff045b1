package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"github.com/redlock-go/redlock/internal/config/textfile"
)

// maxFileMiB limits config files, passwords, certificates and keys.
const maxFileMiB = 4

// readFile reads the named config file, else the first one in the other places. Only a named file
// has to be there and readable: a service may have the home of another user.
func (from Sources) readFile() (s Settings, skipped []skippedFile, err error) {
	if from.File != "" {
		text, err := readNamed(from.File)
		if err != nil {
			return Settings{}, nil, fmt.Errorf("config file: %w", err)
		}
		s, err = from.configOf(from.File, text)
		return s, nil, err
	}
	for _, path := range from.Places {
		text, err := textfile.Read(path, maxFileMiB)
		switch {
		case err == nil:
			s, err = from.configOf(path, text)
			return s, skipped, err
		case errors.Is(err, fs.ErrPermission):
			skipped = append(skipped, skippedFile{path: path, cause: fs.ErrPermission.Error()})
		case errors.Is(err, fs.ErrNotExist) && isListed(path):
			skipped = append(skipped, skippedFile{path: path, cause: "it is a link to a missing file"})
		case errors.Is(err, fs.ErrNotExist):
		case errors.Is(err, syscall.ENOTDIR): // HOME=/dev/null is not rare
		default:
			return Settings{}, nil, fmt.Errorf("config file: %w", err)
		}
	}
	return Settings{}, skipped, nil
}

// withPassword matches a URL or a connection string that may have a password.
var withPassword = regexp.MustCompile(`(?i)://.*@|^[^/\\]*:[^\\].*@|password=`)

// Shown returns the name of a file for a message, or a stand-in if a node was given in its place.
func Shown(name string) string {
	if withPassword.MatchString(name) {
		return "(a URL, which may have a password)"
	}
	return name
}

// readNamed reads a file that the user has named. Its error shows no password.
func readNamed(name string) ([]byte, error) {
	text, err := textfile.Read(name, maxFileMiB)
	if failed, ok := errors.AsType[*fs.PathError](err); ok {
		failed.Path = Shown(name)
	}
	return text, err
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
func (from Sources) warnOfSkipped(skipped []skippedFile) {
	for _, f := range skipped {
		if isListed(f.path) {
			from.Warn(f.String() + "; its settings are not used: make it readable, or name another file with --config")
		}
	}
}

// UsualPlaces returns the paths of the user's config file and of the machine's.
func UsualPlaces(getenv func(string) string) (paths []string) {
	if dir, err := os.UserConfigDir(); err == nil {
		paths = append(paths, filepath.Join(dir, "redlock", "config.yaml"))
	}
	programData := cmp.Or(getenv("ProgramData"), `C:\ProgramData`)
	if runtime.GOOS == "windows" {
		return append(paths, filepath.Join(programData, "redlock", "config.yaml"))
	}
	return append(paths, "/etc/redlock/config.yaml")
}

func (from Sources) configOf(path string, text []byte) (Settings, error) {
	s, err := parseConfig(text)
	if err != nil {
		return Settings{}, fmt.Errorf("config file %s: %w", path, err)
	}
	s.file = path
	s.source = path
	s.prefixSource = path
	if holdsPassword(s) && isReadByAll(path) {
		from.Warn("every user of this machine can read the password in " + path + "; run chmod o-r on it")
	}
	return s, nil
}

func isReadByAll(path string) bool {
	info, err := os.Stat(path)
	if err != nil || runtime.GOOS == "windows" {
		return false
	}
	const othersMayRead = 0o004
	return info.Mode().IsRegular() && info.Mode()&othersMayRead != 0
}

func holdsPassword(s Settings) bool {
	return s.Password != "" || s.SentinelPassword != "" ||
		slices.ContainsFunc(elementsOf(strings.Join(s.Nodes, ",")), HasPassword)
}

// Where names the place in which a setting was given: a line of the config file, or else its flag.
func (s Settings) Where(setting string) string {
	if line, ok := s.lines[setting]; ok {
		return fmt.Sprintf("config file %s: line %d: %s", s.file, line, setting)
	}
	if setting == "nodes" {
		return s.source
	}
	return "--" + setting
}
