package wire

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestNamesAndNumbersOfPermits(t *testing.T) {
	seen := make(map[string]bool)
	for _, key := range []string{"x", "{x}", "{x}:", "x:", "{{x}}", "a}b", "{}", "}", "a{x}b", "7"} {
		for i, name := range PermitNames(key, 12) {
			require.False(t, seen[name], name)
			seen[name] = true
			back, permit := SplitPermit(name)
			require.Equal(t, []any{key, i, ListName(key)}, []any{back, permit, ListName(name)})
		}
	}
	require.NotEmpty(t, OwnerOf(Reserved), "waiters would poll as behind another library")
}
