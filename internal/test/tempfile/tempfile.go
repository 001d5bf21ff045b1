// Package tempfile writes files for tests.
package tempfile

import (
	"os"
	"path/filepath"
	"testing"
)

// With returns the path of a file with this content, which only its owner can read. It is removed after the test.
func With(tb testing.TB, content string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}
