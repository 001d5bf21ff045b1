package docs

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	_ "github.com/redlock-go/redlock/internal/test/cleanenv"
	"github.com/redlock-go/redlock/internal/test/need"
)

const cleanenv = "github.com/redlock-go/redlock/internal/test/cleanenv"

func TestNoPublicPackageCleansTheEnvironmentOfUsersTests(t *testing.T) {
	need.Program(t, "go")
	dependencies, err := exec.CommandContext(t.Context(), "go", "list", "-deps", root, root+"/check", root+"/redlocktest").Output()
	require.NoError(t, err)
	require.Contains(t, string(dependencies), "/fakenode")
	require.NotContains(t, string(dependencies), cleanenv)
}
