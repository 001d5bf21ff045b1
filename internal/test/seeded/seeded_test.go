package seeded

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPinnedSeedsRepeatInEachProcessButDifferByTestAndByRun(t *testing.T) {
	inNewProcess := func(from string) []uint64 {
		t.Setenv("REDLOCK_SEEDS_FROM", from)
		runs.Clear()
		return []uint64{nextSeed("a"), nextSeed("a"), nextSeed("b")}
	}
	seeds := inNewProcess("1")
	require.Equal(t, seeds, inNewProcess("1"))
	require.NotContains(t, seeds[1:], seeds[0])
	require.NotEqual(t, seeds, inNewProcess("2"))
	require.NotEqual(t, inNewProcess(""), inNewProcess(""))
}
