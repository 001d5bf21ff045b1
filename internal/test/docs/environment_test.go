package docs

import (
	"os/exec"
	"path"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	_ "github.com/redlock-go/redlock/internal/test/cleanenv"
)

const cleanenv = "github.com/redlock-go/redlock/internal/test/cleanenv"

func TestEveryPackagesTestsHaveACleanEnvironment(t *testing.T) {
	cleans := regexp.MustCompile(`(?m)^(import |\t)(_ )?"github.com/redlock-go/redlock/internal/test/(cleanenv|long|redistest)"`)
	forOneSystem := regexp.MustCompile(`_(linux|unix|windows)_test\.go$`)
	isClean := map[string]bool{"internal/test/cleanenv": true, "internal/test/redistest": true}
	for name, source := range readFiles(t, `_test\.go$`) {
		dir := path.Dir(name)
		isClean[dir] = isClean[dir] || cleans.MatchString(source) && !forOneSystem.MatchString(name)
	}
	for dir, ok := range isClean {
		assert.True(t, ok, "a test file in %s must import _ %q", dir, cleanenv)
	}
}

func TestNoPublicPackageCleansTheEnvironmentOfUsersTests(t *testing.T) {
	if _, err := exec.LookPath("go"); err != nil {
		t.Skip("needs the go command")
	}
	dependencies, err := exec.CommandContext(t.Context(), "go", "list", "-deps", root, root+"/check", root+"/redlocktest").Output()
	require.NoError(t, err)
	require.Contains(t, string(dependencies), "/fakenode")
	require.NotContains(t, string(dependencies), cleanenv)
}
