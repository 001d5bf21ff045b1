package redlocktest_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestTheTestInTheDocsPasses(t *testing.T) {
	t.Parallel()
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
	args := long.Size([]string{"test", "-v", "-vet=off", file}, []string{"test", "-v", file}) // vet takes longer than the rest
	output, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "--- PASS")
}
