package config

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMissingNodesAreReportedWithThePathsThatWereTried(t *testing.T) {
	places := []string{filepath.Join("testdata", "user.yaml"), filepath.Join("testdata", "machine.yaml")}
	_, err := Load(Sources{Places: places, Getenv: func(string) string { return "" }})
	require.ErrorContains(t, err, "into "+places[0]+" or "+places[1])
}
