package redlocktest_test

import (
	"os"
	"os/exec"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

func TestTheTestInTheDocsPasses(t *testing.T) {
	t.Parallel()
	long.Test(t)
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	page, err := os.ReadFile("../docs/use.md")
	require.NoError(t, err)
	listing := regexp.MustCompile("(?s)```go\r?\n(package main.*?)```").FindSubmatch(page)
	require.NotNil(t, listing)
	const file = "../docs/lock_test.go" // the directory must exist, and have no package
	overlay := tempfile.Overlay(t, file, string(listing[1]))
	output, err := exec.CommandContext(t.Context(), "go", "test", "-v", "-count=1", overlay, file).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "--- PASS")
}
