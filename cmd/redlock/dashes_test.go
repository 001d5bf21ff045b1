package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// idleJob returns -- and a command that succeeds with any further arguments.
func idleJob() []string {
	if runtime.GOOS == "windows" {
		return []string{"--", "cmd", "/c", "rem"}
	}
	return []string{"--", "true"}
}

// amongPrograms enters a folder with the program bin/remote, which is on the PATH, and two files that are not executable.
func amongPrograms(t *testing.T) {
	dir, program := t.TempDir(), "remote"
	if runtime.GOOS == "windows" {
		program += ".cmd"
	}
	bin := filepath.Join(dir, "bin")
	require.NoError(t, os.Mkdir(bin, 0o700))
	for name, mode := range map[string]os.FileMode{program: 0o700, "plain": 0o600, "other": 0o600} {
		require.NoError(t, os.WriteFile(filepath.Join(bin, name), nil, mode))
	}
	t.Setenv("PATH", bin+string(os.PathListSeparator)+os.Getenv("PATH"))
	t.Chdir(dir)
}

func TestACommandAmongTheKeysIsRefusedBeforeConnecting(t *testing.T) {
	servers, i := embedded(t, 1)
	i.env["REDLOCK_CONFIG"] = fileWith(t, "node-timeout: 5s")
	amongPrograms(t)
	for keys, blamed := range map[string]string{
		"job remote web-0":                "remote",
		"job other -n remote -v web-0":    "remote",
		"job --owner -- remote web-0":     "remote",
		"job bin/remote web-0":            "bin/remote",
		"job bin/plain web-0":             "bin/plain",
		"job ./missing web-0":             "./missing",
		"job ~/missing web-0":             "~/missing",
		`job C:\tools\missing.exe web-0`:  `C:\tools\missing.exe`,
		"/var/lock/job /opt/missing prod": "/opt/missing",
		"job not-installed exec web-0":    "exec",
		"job not-installed run":           "run",
		"remote exec web-0":               "exec",
	} {
		got := i.run(t, strings.Fields("run "+keys+" -- true")...)
		assert.Equal(t, cli.ExitUsage, got.status, keys)
		assert.Contains(t, got.err, fmt.Sprintf("%q looks like", blamed))
		assert.Regexp(t, "-- before.*--several-keys", got.err)
	}
	assert.Zero(t, servers[0].CommandCount())
}

func TestAFolderAmongTheKeysIsNotCalledAProgram(t *testing.T) {
	_, i := embedded(t, 1)
	got := i.run(t, "run", "job", t.TempDir(), "--", "true")
	assert.Equal(t, cli.ExitUsage, got.status)
	assert.Contains(t, got.err, "looks like part of a command")
}

func TestOrdinaryKeysAndDeclaredOnesAreLocked(t *testing.T) {
	_, i := embedded(t, 1)
	i.env["REDLOCK_CONFIG"] = fileWith(t, "node-timeout: 5s")
	amongPrograms(t)
	for _, keys := range []string{
		"remote", "remote orders", "job bin", "job plain", "job tenants/7", "bin/plain bin/other", "/var/lock/a /var/run/b",
		"--several-keys job remote exec ./missing",
	} {
		got := i.run(t, slices.Concat(strings.Fields("run "+keys), idleJob(), strings.Fields("remote exec -- -h"))...)
		assert.Zero(t, got.status, "%s: %s", keys, got.err)
	}
}

func TestTooManyKeysAreRefusedWithoutLookingThemUp(t *testing.T) {
	_, i := embedded(t, 1)
	keys := []string{"job", "exec"}
	for n := range 1000 {
		keys = append(keys, fmt.Sprint("order:", n))
	}
	got := i.run(t, slices.Concat([]string{"run"}, keys, idleJob())...)
	assert.Equal(t, cli.ExitUsage, got.status)
	assert.Contains(t, got.err, "1,000")
}

func TestAHelpFlagOfTheCommandIsNotASuccess(t *testing.T) {
	for _, line := range []string{"run job df -h", "run job dump -h db", "run job remote --help -- true"} {
		got := invocation{}.run(t, strings.Fields(line)...)
		assert.Equal(t, cli.ExitUsage, got.status, line)
		assert.Contains(t, got.err, "must follow after --", line)
		assert.Empty(t, got.out, line)
	}
	for _, line := range []string{"run -h", "run job --help", "run -h job -- dump db", "status a b -h"} {
		got := invocation{}.run(t, strings.Fields(line)...)
		assert.Zero(t, got.status, line)
		assert.Contains(t, got.out, "Usage:", line)
	}
}

func TestAFlagOfTheProgramInALineWithoutDashesIsNotCalledUnknown(t *testing.T) {
	for line, want := range map[string]string{
		"run -w 0 /tmp/poll.lock tar -zf none": "must follow after --",
		"run job rsync --archive a b":          "must follow after --",
		"run job head --wait soon":             "must follow after --",
		"run job -z -- true":                   "unknown flag -z",
		"run a b -z -- true":                   "unknown flag -z",
		"run -z job true":                      "unknown flag -z",
	} {
		got := invocation{}.run(t, strings.Fields(line)...)
		assert.Equal(t, cli.ExitUsage, got.status, line)
		assert.Contains(t, got.err, want, line)
	}
}
