// Package cleanenv keeps tests, and the servers that we start, independent of the user's shell.
//
// A test binary that imports it loses every variable that is not listed here, such as REDLOCK_NODES or LANG, before its
// first test. Tests that read the environment or start a program need it, and get it with packages long or redistest too.
// It does nothing in other programs. Users' tests must keep their environment, so no public package may depend on it.
package cleanenv

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// kept has the names that stay. A final * stands for any text. If a new variable switches a test on, list it here.
// Otherwise it is removed before the test reads it, and the test is skipped without a warning.
var kept = strings.Fields(`
	PATH HOME USER LOGNAME TMPDIR PWD
	LD_LIBRARY_PATH DYLD_* NIX_* SDKROOT DEVELOPER_DIR DOTNET_ROOT ASDF_* MISE_* WINE*

	GO* CGO_* CC CXX XDG_CACHE_HOME XDG_CONFIG_HOME NETRC SSL_CERT_* HTTP_PROXY HTTPS_PROXY NO_PROXY

	SYSTEMROOT SYSTEMDRIVE WINDIR COMSPEC PATHEXT TEMP TMP USERPROFILE USERNAME COMPUTERNAME
	APPDATA LOCALAPPDATA PROGRAMDATA PROGRAMFILES* PSMODULEPATH

	REDLOCK_LONG_TESTS REDLOCK_SEED REDLOCK_SEEDS_FROM REDLOCK_REQUIRE_SERVERS REDLOCK_SERVER_TESTS REDLOCK_SCREENSHOTS REDLOCK_KEEPER
	RAPID_SEED REDIS_SERVER SOAK_FOR LIMITS SIM_* RECOVERY_SEEDS REDSYNC_SEEDS PROMISES
`)

// ofTests begins the names of variables that only tests set. A process with one of them was started by a test, which has
// chosen its environment.
const ofTests = "REDLOCK_TEST_"

func init() {
	isOfTests := func(variable string) bool { return strings.HasPrefix(variable, ofTests) }
	if !testing.Testing() || slices.ContainsFunc(os.Environ(), isOfTests) {
		return
	}
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); !isKept(name) {
			_ = os.Unsetenv(name) // fails only for the variables of Windows that have no name
		}
	}
	if err := os.Setenv(ofTests+"CLEAN", "1"); err != nil {
		panic(err)
	}
}

// Environ is os.Environ with only the variables that say where programs and files are, that the go command needs, or that
// steer the tests. It has no locale.
func Environ() []string {
	return slices.DeleteFunc(os.Environ(), func(variable string) bool {
		name, _, _ := strings.Cut(variable, "=")
		return !isKept(name)
	})
}

// isKept ignores case, as Windows does.
func isKept(name string) bool {
	name = strings.ToUpper(name)
	return slices.ContainsFunc(kept, func(pattern string) bool {
		prefix, isPrefix := strings.CutSuffix(pattern, "*")
		return name == pattern || isPrefix && strings.HasPrefix(name, prefix)
	})
}
