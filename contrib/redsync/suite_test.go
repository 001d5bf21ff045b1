package redsync_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/need"
)

const (
	theirs  = "github.com/go-redsync/redsync/v4"
	version = theirs + "@v4.18.1"

	theirTests    = "^(TestMutex|TestTryLock|TestValid|TestSetNX|TestRedisError|TestRedsync)"
	lockForAnHour = "^(TestValid|TestMutexLockUnlockSplit)$" // their servers are younger than that
)

// differs are the tests of redsync that must fail here, with the reason.
var differs = map[string]string{
	"TestSetNXOnExtendAcquiresLockWhenKeyIsExpired": "after Until somebody else may have had the lock, so Extend fails",
}

// TestTheirSuite runs the tests of redsync against this package. They are fetched, and stay as they
// are but for imports. TestScripts_Hash is left out, as it is about scripts that are not here.
func TestTheirSuite(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	need.Program(t, "go")
	need.Program(t, "redis-server")
	tests := overlay(t, download(t))
	results := run(t, tests, "", "-run", theirTests, "-skip", lockForAnHour)
	maps.Copy(results, run(t, tests, "off", "-run", lockForAnHour))
	require.Len(t, results, 14)
	for name, passed := range results {
		require.Equal(t, differs[name] == "", passed, name)
		t.Log(name, passed, differs[name])
	}
}

// download returns the directory with the source of redsync.
func download(t *testing.T) string {
	t.Helper()
	var module struct{ Dir string }
	output, err := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", version).Output()
	require.NoError(t, err, "cannot fetch %s (-short leaves this test out): %s", version, output)
	require.NoError(t, json.Unmarshal(output, &module))
	return module.Dir
}

// overlay returns a file that puts their tests beside the files of this package.
func overlay(t *testing.T, from string) string {
	t.Helper()
	here, err := os.Getwd()
	require.NoError(t, err)
	read := func(path string) string {
		text, err := os.ReadFile(path)
		require.NoError(t, err)
		return strings.ReplaceAll(string(text), theirs, "github.com/redlock-go/redlock/contrib/redsync")
	}
	_, one, found := strings.Cut(read(filepath.Join(from, "redsync_test.go")), "func TestRedsync(")
	one, _, ended := strings.Cut(one, "\n}\n")
	require.True(t, found && ended)
	replace := make(map[string]string)
	to := t.TempDir()
	for name, text := range map[string]string{
		"their_mutex_test.go": read(filepath.Join(from, "mutex_test.go")),
		"their_error_test.go": read(filepath.Join(from, "error_test.go")),
		"their_redsync_test.go": "package redsync\nimport (\"context\"; \"testing\")\n" +
			"func TestRedsync(" + one + "\n}\n",
		"their_support_test.go": read(filepath.Join("testdata", "support.go.txt")),
	} {
		file := filepath.Join(to, name)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		replace[filepath.Join(here, name)] = file
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	require.NoError(t, err)
	file := filepath.Join(to, "overlay.json")
	require.NoError(t, os.WriteFile(file, text, 0o600))
	return file
}

// run returns which of their tests passed with this restart guard. flags select the tests.
func run(t *testing.T, overlay, guard string, flags ...string) map[string]bool {
	t.Helper()
	args := append([]string{"test", "-json", "-count=1", "-overlay", overlay}, flags...)
	command := exec.CommandContext(t.Context(), "go", args...)
	command.Env = append(os.Environ(), "REDSYNC_RESTART_GUARD="+guard)
	var complaints bytes.Buffer
	command.Stderr = &complaints
	output, _ := command.Output() // it fails, as one of the tests does
	results := make(map[string]bool)
	for line := range bytes.Lines(output) {
		var event struct{ Action, Test, Output string }
		require.NoError(t, json.Unmarshal(line, &event))
		switch {
		case event.Test == "" || strings.Contains(event.Test, "/"):
		case event.Action == "pass" || event.Action == "fail":
			results[event.Test] = event.Action == "pass"
		}
		if event.Action == "output" || event.Action == "build-output" {
			t.Log(strings.TrimSuffix(event.Output, "\n"))
		}
	}
	require.NotEmpty(t, results, "%s", &complaints)
	return results
}
