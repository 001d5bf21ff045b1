package docs

import (
	"os/exec"
	"regexp"
	"strings"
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

// .ci/run repeats a test on other servers only if the test has told redistest its name. The packages that are left out here are
// repeated whole.
func TestATestThatStartsAServerGivesItsName(t *testing.T) {
	for name, source := range readFiles(t, `_test\.go$`) {
		if !strings.HasPrefix(name, "bench/") && !strings.HasPrefix(name, "internal/test/redistest/") {
			require.Empty(t, regexp.MustCompile(`redistest\.(Binary|Start\w*)\(`).FindString(source), "%s: call its ForTest form", name)
		}
	}
}
