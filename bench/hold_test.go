package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestHeldLocksTakeThatLongAndTheInputsTell(t *testing.T) {
	undisturbed(t, func(try *assert.CollectT) {
		status, r, stderr := runJSON(t, t.Context(), "-d", "200ms", "-c", "2", "-hold", "20ms", "-fencing")
		require.Equal(try, exitMeasured, status, stderr)
		require.Equal(try, 20.0, r.Inputs.HoldMs)
		require.True(try, r.Inputs.Fencing)
		require.GreaterOrEqual(try, r.Results[result.Cycle].P50, 19_800.0, "to within 1 %")
		require.Less(try, r.Results[result.Release].P50, 19_000.0, "the hold is no part of the release")
		require.Contains(try, strings.Join(r.Notes, "\n"), "holds each lock for 20 ms")
	})
}
