package show

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
)

func text(s string) func(io.Writer) error {
	return func(w io.Writer) error { _, err := io.WriteString(w, s); return err }
}

func names(t *testing.T, dir string) (found []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	for _, e := range entries {
		found = append(found, e.Name())
	}
	return found
}

func content(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(b)
}

func TestAFileIsReplacedUnlessItsContentCannotBeMade(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.html")
	require.NoError(t, WriteFile(path, text("the first")))
	require.NoError(t, WriteFile(path, text("second")))
	require.Equal(t, "second", content(t, path))

	err := WriteFile(path, func(w io.Writer) error {
		_, _ = io.WriteString(w, "half")
		return errors.New("no figures")
	})
	require.EqualError(t, err, path+" could not be written: no figures; mend that or name another place")
	require.Equal(t, "second", content(t, path))
}

func TestCheckingAFileChangesNothing(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "a.html")
	require.NoError(t, CheckFile(path))
	require.Empty(t, names(t, dir))

	require.NoError(t, WriteFile(path, text("first")))
	require.NoError(t, CheckFile(path))
	require.Equal(t, "first", content(t, path))
}

func TestTheCheckForeseesWhetherAReadOnlyFileCanBeWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.html")
	require.NoError(t, os.WriteFile(path, nil, 0o400))
	foreseen := CheckFile(path)
	require.Equal(t, WriteFile(path, text("x")), foreseen) // both nil for root
}

func TestWhatCannotBeWrittenIsNamedInOneLine(t *testing.T) {
	dir := t.TempDir()
	require.EqualError(t, CheckFile(dir), dir+" is a directory; give the name of a file in it")
	missing := filepath.Join(dir, "no", "a.html")
	require.EqualError(t, WriteFile(missing, text("")), missing+": the directory "+filepath.Join(dir, "no")+" does not exist; create it first")

	file := filepath.Join(dir, "file")
	require.NoError(t, WriteFile(file, text("x")))
	err := CheckFile(filepath.Join(file, "a.html"))
	require.Error(t, err)
	require.NotContains(t, err.Error(), ".tmp")
	require.NotContains(t, err.Error(), "\n")
	if runtime.GOOS == "linux" {
		require.ErrorContains(t, WriteFile("/dev/full", text("x")), "/dev/full could not be written: no space left on device")
		require.ErrorContains(t, WriteFile("/proc/a.html", text("x")), "/proc/a.html") // nothing can be created there
	}
}

func TestALinkStaysOneAndModesStay(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("links need rights on Windows")
	}
	dir := t.TempDir()
	path, link := filepath.Join(dir, "a"), filepath.Join(dir, "link")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	require.NoError(t, os.Symlink("a", link))
	require.NoError(t, WriteFile(link, text("through")))
	require.Equal(t, "through", content(t, path))
	info, err := os.Lstat(link)
	require.NoError(t, err)
	require.NotZero(t, info.Mode()&os.ModeSymlink)
	info, err = os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
}
