// Package long keeps go test ./... quick. REDLOCK_LONG_TESTS=1, which CI sets, adds the long tests and gives the
// others their full size.
package long

import (
	"os"
	"testing"

	_ "github.com/redlock-go/redlock/internal/test/cleanenv" // for the tests that import this package
)

// Enabled reports whether the long tests are wanted.
func Enabled() bool { return os.Getenv("REDLOCK_LONG_TESTS") == "1" }

// Test skips a test unless the long tests are wanted.
func Test(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("takes long: REDLOCK_LONG_TESTS=1")
	}
}

// Size returns full if the long tests are wanted, and otherwise quick.
func Size[T any](quick, full T) T {
	if Enabled() {
		return full
	}
	return quick
}
