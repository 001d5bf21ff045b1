package tempfile

import (
	"encoding/json"
	"testing"
)

// Overlay returns a flag with which the go command finds this source at path, where there is no file. The build cache
// serves such a file again, but not one in a temporary directory, whose name changes.
func Overlay(t *testing.T, path, source string) (flag string) {
	t.Helper()
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: With(t, source)}})
	if err != nil {
		t.Fatal(err)
	}
	return "-overlay=" + With(t, string(overlay))
}
