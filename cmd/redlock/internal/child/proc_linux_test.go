package child

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
)

// isIsolated reports whether the test has its own mount namespace. If not, it first runs the test again in one, with
// further flags for unshare.
func isIsolated(t *testing.T, flags ...string) bool {
	t.Helper()
	const variable = "REDLOCK_TEST_ISOLATED"
	if os.Getenv(variable) != "" {
		return true
	}
	flags = append([]string{"--user", "--map-root-user", "--mount"}, flags...)
	if out, err := exec.Command("unshare", append(flags, "true")...).CombinedOutput(); err != nil {
		t.Skipf("needs namespaces: %v: %s", err, out)
	}
	again := exec.Command("unshare", append(flags, roletest.Program(), "-test.run=^"+t.Name()+"$")...)
	again.Env = append(os.Environ(), variable+"=1")
	out, err := again.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return false
}

// cover makes a file in /proc show another text.
func cover(t *testing.T, path, text string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "cover")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	require.NoError(t, syscall.Mount(file, path, "", syscall.MS_BIND, ""))
}

func TestAListOfChildrenThatCannotBeReadIsNotEmpty(t *testing.T) {
	if !isIsolated(t) {
		return
	}
	chain := startChain(t)
	require.NoError(t, syscall.Mount(t.TempDir(), fmt.Sprintf("/proc/%d/task/%[1]d", chain[1]), "", syscall.MS_BIND, ""))
	pids, _ := candidates(chain[0])
	require.Contains(t, pids, chain[2])
}

// The command's id is a stranger's there, such as that of a kernel thread, which ignores all signals.
func TestTheProcOfAnotherNamespaceSaysNothingOfTheCommand(t *testing.T) {
	if !isIsolated(t, "--pid", "--fork") {
		return
	}
	cover(t, "/proc/1/status", "Name:\tstranger\nSigIgn:\tffffffffffffffff\n")
	require.False(t, ignoresJobControl(1))
}

// gVisor shows 0 for the addresses of all processes, as Linux does only during an exec.
func TestAProcThatShowsNoAddressesDoesNotMakeEveryProcessLookLikeAnExec(t *testing.T) {
	if !isIsolated(t) {
		return
	}
	bare := exec.Command("/bin/sleep", "100")
	bare.Env = []string{}
	for _, pid := range []int{os.Getpid(), startGroup(t, bare)} {
		const upToAddresses = 26 - 3
		fields := strings.Join(statOf(pid)[:upToAddresses], " ")
		cover(t, fmt.Sprintf("/proc/%d/stat", pid), fmt.Sprintf("%d (name) %s%s\n", pid, fields, strings.Repeat(" 0", 27)))
	}
	require.True(t, hasNoEnvironment(bare.Process.Pid))
}
