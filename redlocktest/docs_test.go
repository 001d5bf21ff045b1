package redlocktest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheTestInTheDocsPasses(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program")
	}
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	page, err := os.ReadFile("../docs/nodes.md")
	require.NoError(t, err)
	listings := regexp.MustCompile("(?s)```go(.*?)```").FindAllSubmatch(page, -1)
	require.Len(t, listings, 1)
	file := filepath.Join(t.TempDir(), "lock_test.go")
	require.NoError(t, os.WriteFile(file, listings[0][1], 0o600))
	output, err := exec.CommandContext(t.Context(), "go", "test", "-v", file).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "--- PASS")
}
