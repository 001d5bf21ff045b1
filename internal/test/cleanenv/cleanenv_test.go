package cleanenv

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

var (
	ofTheUser  = []string{"REDLOCK_NODES=a:6379", "REDLOCK_OWNER=anna", "REDISCLI_AUTH=secret", "LANG=xx_XX", "LC_ALL=xx_XX"}
	thatSteers = []string{"REDLOCK_LONG_TESTS=1", "REDIS_SERVER=valkey-server", "SIM_SEEDS=3", "GOFLAGS=-p=1"}
)

// seenByATest returns the environment that a test gets if its binary is started with these further variables.
func seenByATest(t *testing.T, variables ...string) string {
	again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestATestSeesOnlyTheVariablesThatItMayInherit$", "print")
	again.Env = append(Environ(), variables...)
	output, err := again.Output()
	require.NoError(t, err)
	return string(output)
}

func TestATestSeesOnlyTheVariablesThatItMayInherit(t *testing.T) {
	if os.Args[len(os.Args)-1] == "print" {
		fmt.Println(os.Environ())
		return
	}
	seen := seenByATest(t, append(ofTheUser, thatSteers...)...)
	for _, variable := range ofTheUser {
		require.NotContains(t, seen, variable)
	}
	for _, variable := range thatSteers {
		require.Contains(t, seen, variable)
	}
}

func TestAProcessKeepsWhatATestHasGivenIt(t *testing.T) {
	require.Contains(t, os.Environ(), "REDLOCK_TEST_CLEAN=1")
	require.Contains(t, seenByATest(t, "REDLOCK_TEST_CLEAN=1", "REDLOCK_NODES=a:6379"), "REDLOCK_NODES=a:6379")
}
