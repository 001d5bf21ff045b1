package wire

import (
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryLuaFileIsPartOfAScript(t *testing.T) {
	plain, err := os.ReadFile("../../scripts.lua")
	require.NoError(t, err)
	var loaded strings.Builder
	for _, s := range append(MakeScripts(string(plain)).All(), WriteProbe) {
		loaded.WriteString(s.Body)
	}
	files, err := fs.Glob(luaFiles, "lua/*")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		require.Contains(t, loaded.String(), expand(luaFile(strings.TrimSuffix(path.Base(file), ".lua"))), file)
	}
}

func TestAMissingPartOfAScriptPanics(t *testing.T) {
	require.PanicsWithValue(t, "redlock: scripts.lua has no script rene", func() { section("-- script: renew\n", "rene") })
	require.Panics(t, func() { expand("-- include: nonsense\n") })
}
