package docs

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/redlock-go/redlock/internal/test/cleanenv"
)

const cleanenv = "github.com/redlock-go/redlock/internal/test/cleanenv"

func TestNoPublicPackageCleansTheEnvironmentOfUsersTests(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	dependencies, err := exec.CommandContext(t.Context(), "go", "list", "-deps", root, root+"/check", root+"/redlocktest").Output()
	require.NoError(t, err)
	require.Contains(t, string(dependencies), "/fakenode")
	require.NotContains(t, string(dependencies), cleanenv)
}
