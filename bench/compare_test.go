package main

import (
	"bytes"
	"encoding/json"
	"html"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

// saved writes a result as -json does and returns the file's name.
func saved(t *testing.T, name string, r *result.Result) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	file, err := os.Create(path)
	require.NoError(t, err)
	require.NoError(t, result.WriteJSON(file, r))
	require.NoError(t, file.Close())
	return path
}

func TestWhatIsNoResultIsRefused(t *testing.T) {
	whole, err := json.Marshal(resulttest.Sample())
	require.NoError(t, err)
	with := func(old, new string) string { return strings.Replace(string(whole), old, new, 1) }
	for text, want := range map[string]string{
		"":                                    "it is empty",
		string(whole[:200]):                   "not valid JSON",
		string(whole) + "{}":                  "run 2, from line 1: it is not a result",
		"[1]":                                 "unexpected array at the top level",
		"null":                                "not a result of this tool",
		`{"tool":"other"}`:                    "not a result of this tool",
		"{\r\n\r\n,}":                         "line 3",
		with(`"given"`, `null`):               "at inputs.nodes",
		with(`3004.2`, `null`):                "unexpected null at measured_ms",
		`{"ping":"@{count=1}"}`:               "-Depth 10",
		with(`"quorum":3`, `"quorum":3.5`):    "unexpected number 3.5 at quorum",
		with(`"format":2`, `"format":3`):      "format 3, and 1 and 2 are known",
		with(`"format":2`, `"format":0`):      "format 0",
		`{"tool":"redlock-bench","format":2}`: "figures of 0 operations",
		with(`"operation":"renew"`, `"operation":"acquire"`): `"acquire" where bench -json writes "renew"`,
		with(`"quorum":3`, `"quorum":"3"`):                   "unexpected string at quorum",
	} {
		path := filepath.Join(t.TempDir(), "x.json")
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		status, stdout, stderr := runFor(t, t.Context(), "compare", saved(t, "a.json", resulttest.Sample()), path)
		require.Equal(t, exitNothing, status, text)
		require.Empty(t, stdout)
		require.Contains(t, stderr, path+": ")
		require.Contains(t, stderr, want)
		require.Equal(t, 1, strings.Count(stderr, "\n"), "one line")
	}
}

func TestTheBuildOfARunReachesItsReportAndAComparison(t *testing.T) {
	info, _ := debug.ReadBuildInfo()
	require.NotEmpty(t, info.Main.Version)
	report := filepath.Join(t.TempDir(), "report.html")
	_, r, _ := runJSON(t, t.Context(), "-embed", "-d", "10ms", "-report", report)
	require.Equal(t, info.Main.Version, r.Build)
	page, err := os.ReadFile(report)
	require.NoError(t, err)
	require.Contains(t, html.UnescapeString(string(page)), r.Build)
	status, stdout, _ := runFor(t, t.Context(), "compare", "internal/result/testdata/02d1038b.json", saved(t, "new.json", &r))
	require.Equal(t, exitMeasured, status)
	require.Equal(t, 1, strings.Count(stdout, r.Build), stdout)
}

func TestCompareTakesTwoFiles(t *testing.T) {
	for _, args := range [][]string{{"compare"}, {"compare", "a"}, {"compare", "a", "b", "c"}} {
		status, _, stderr := runFor(t, t.Context(), args...)
		require.Equal(t, exitUsage, status)
		require.Contains(t, stderr, "before.json after.json")
	}
	status, _, stderr := runFor(t, t.Context(), "compare", "no-such-file", "b")
	require.Equal(t, exitNothing, status)
	require.Contains(t, stderr, "no-such-file")
	status, stdout, _ := runFor(t, t.Context(), "compare", "-h")
	require.Equal(t, exitMeasured, status)
	require.Contains(t, stdout, "usage: bench compare")
}

func TestComparisonReportsAFullDisk(t *testing.T) {
	a := saved(t, "a.json", resulttest.Sample())
	var stderr bytes.Buffer
	require.Equal(t, exitNothing, (&command{stdout: fullDisk{}, stderr: &stderr}).run(t.Context(), []string{"compare", a, a}))
	require.Contains(t, stderr.String(), "no space left")
}
