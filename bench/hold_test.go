package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestHeldLocksTakeThatLongAndTheInputsTell(t *testing.T) {
	t.Parallel()
	status, r, stderr := runJSON(t, t.Context(), "-d", "200ms", "-c", "2", "-hold", "20ms", "-fencing")
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, 20.0, r.Inputs.HoldMs)
	require.True(t, r.Inputs.Fencing)
	require.GreaterOrEqual(t, r.Results[result.Cycle].P50, 19_800.0, "to within 1 %")
	require.Contains(t, strings.Join(r.Notes, "\n"), "holds each lock for 20 ms")
}
