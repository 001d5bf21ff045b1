package wire

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEverySectionIsLoaded(t *testing.T) {
	file, err := os.ReadFile("../../scripts.lua")
	require.NoError(t, err)
	source := string(file)
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^-- script: (.*)$`).FindAllStringSubmatch(source, -1) {
		names = append(names, m[1])
	}
	require.NotEmpty(t, names)
	var loaded strings.Builder
	for _, s := range SplitScripts(source).All() {
		loaded.WriteString(s.Body)
	}
	for _, name := range names {
		require.Contains(t, loaded.String(), joinSections(source, name).Body)
	}
	require.PanicsWithValue(t, "redlock: scripts.lua has no section nonsense", func() { joinSections(source, "nonsense") })
	require.Panics(t, func() { joinSections(source, "rene") }, "the start of a name is not a name")
}
