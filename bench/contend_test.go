package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestContendingCallersAreAllServed(t *testing.T) {
	world.Run(t, 3, testContendingCallers)
}

func testContendingCallers(t *testing.T, w *world.World) {
	status, r, stderr := runJSON(t, t.Context(),
		"-nodes", virtualNodes(w), "-contend", "-c", "6", "-lockers", "3", "-d", "1s", "-hold=20ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, 1, r.Inputs.Keys)
	require.Equal(t, 3, r.Inputs.Lockers)
	require.NotNil(t, r.Contention)
	c := r.Contention
	require.Positive(t, c.LeastGrants)
	require.LessOrEqual(t, c.LeastGrants, c.MostGrants)
	require.Positive(t, c.HandOver.Count)
	require.LessOrEqual(t, c.HandOver.Count, r.Locks())
	require.LessOrEqual(t, c.HandOver.P50, r.Results[result.Acquire].P50, "part of the wait")
	require.GreaterOrEqual(t, c.LongestWaitUs, r.Results[result.Acquire].Max)
	require.Empty(t, r.Failures)
	require.Zero(t, r.Results[result.Renew].Count)
}
