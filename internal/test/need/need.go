// Package need skips a test that needs another program than Go, and fails it in CI.
package need

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
)

var isRequired = runtime.GOOS == "linux" && os.Getenv("REDLOCK_REQUIRE_SERVERS") == "1"

// Missing skips a test for what the machine lacks. On Linux with REDLOCK_REQUIRE_SERVERS=1, it fails the test instead.
func Missing(tb testing.TB, what string, why error) {
	tb.Helper()
	if isRequired {
		tb.Fatalf("needs %s: %v", what, why)
	}
	tb.Skipf("needs %s: %v", what, why)
}

// Program is Missing unless the program is on the PATH. With args, it must also succeed, which shows that it knows these flags.
func Program(tb testing.TB, name string, args ...string) {
	tb.Helper()
	_, err := exec.LookPath(name)
	probe := exec.Command(name, args...)
	if err == nil && len(args) > 0 {
		err = probe.Run()
	}
	if err != nil {
		Missing(tb, probe.String(), err)
	}
}

// Shell is for the TestMain of a package whose tests run jobs. It skips them all on a Unix system without a shell.
func Shell() {
	if _, err := exec.LookPath("sh"); err != nil && runtime.GOOS != "windows" && !isRequired {
		fmt.Println("skipped: needs a shell and its usual programs:", err)
		os.Exit(0)
	}
}
