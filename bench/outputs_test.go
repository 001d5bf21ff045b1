package main

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFilesThatCannotBeWrittenAreRefusedBeforeTheMeasurement(t *testing.T) {
	dir := t.TempDir()
	for flag, want := range map[string]string{
		"-report " + dir: "bench: -report: " + dir + " is a directory; give the name of a file in it\n",
		"-hgrm " + filepath.Join(dir, "no", "x"): "bench: -hgrm: " + filepath.Join(dir, "no", "x-acquire.hgrm") + ": the directory " +
			filepath.Join(dir, "no") + " does not exist; create it first\n",
	} {
		status, stdout, stderr := runFor(t, t.Context(), append([]string{"-d", "24h"}, strings.SplitN(flag, " ", 2)...)...)
		require.Equal(t, exitNothing, status)
		require.Empty(t, stdout)
		require.Equal(t, want, stderr)
	}
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, entries, "the check leaves nothing behind")
}

func TestAMeasurementIsPrintedEvenIfItsFilesCannotBeWritten(t *testing.T) {
	dir := t.TempDir()
	if _, err := os.Stat("/dev/full"); err == nil && runtime.GOOS != "windows" { // wine has one, with another text
		status, stdout, stderr := runFor(t, t.Context(), "-embed", "-d", "50ms", "-report", "/dev/full")
		require.Equal(t, exitNothing, status)
		require.Contains(t, stdout, "rate/s")
		require.Contains(t, stderr, "bench: -report: /dev/full could not be written: no space left on device")
	}
	status, stdout, stderr := runFor(t, t.Context(), "-d", "50ms", "-report", filepath.Join(dir, "a.html"), "-hgrm", filepath.Join(dir, "x"))
	require.Equal(t, exitMeasured, status, stderr)
	require.Contains(t, stdout, "rate/s")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 5)

	status, _, stderr = runFor(t, t.Context(), "-report", "")
	require.Equal(t, exitUsage, status)
	require.Contains(t, stderr, "the name of a file")
}

// fullDisk takes nothing.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, errors.New("no space left on device") }

func TestReportGoesWhereItIsAsked(t *testing.T) {
	t.Parallel()
	path := t.TempDir() + "/report.html"
	status, stdout, stderr := runFor(t, t.Context(), "-embed", "-d", "1s", paced, "-report", path)
	require.Equal(t, exitMeasured, status, stderr)
	require.Contains(t, stdout, "rate/s")
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(page), "On 5 nodes inside this process (no network, no real servers), 1 caller took ")
	require.Equal(t, 6, strings.Count(string(page), "<svg"))
}
