package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryFileIsRefusedAboveFourMiB(t *testing.T) {
	huge := filepath.Join(t.TempDir(), "huge")
	write(t, huge, "")
	require.NoError(t, os.Truncate(huge, 4<<20+1))
	errorOf := func(_ any, err error) error { return err }
	noVariables := func(string) string { return "" }
	for use, err := range map[string]error{
		"a named config file":       errorOf(Load(Sources{File: huge, Getenv: noVariables})),
		"a usual config file":       errorOf(Load(Sources{Places: []string{huge}, Getenv: noVariables})),
		"a config file, read again": errorOf(readSetting(huge, "password")),
		"a password":                errorOf(readPassword("REDLOCK_PASSWORD_FILE", huge)),
		"a certificate":             errorOf(Settings{}.readPEM("cacert", huge)),
		"a certificate, read again": errorOf(Settings{}.readWholePEM("cacert", huge)),
	} {
		assert.ErrorContains(t, err, huge+": larger than the limit of 4 MiB", use)
	}
}
