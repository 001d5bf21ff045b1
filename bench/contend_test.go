package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/redistest"
)

func TestContendingCallersAreAllServed(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	undisturbed(t, func(try *assert.CollectT) {
		status, r, stderr := runJSON(t, t.Context(), "-spawn", "3", "-contend", "-c", "6", "-lockers", "3", "-d", "1s")
		require.Equal(try, exitMeasured, status, stderr)
		require.Equal(try, 1, r.Inputs.Keys)
		require.Equal(try, 3, r.Inputs.Lockers)
		require.NotNil(try, r.Contention)
		c := r.Contention
		require.Positive(try, c.LeastGrants)
		require.LessOrEqual(try, c.LeastGrants, c.MostGrants)
		require.Positive(try, c.HandOver.Count)
		require.LessOrEqual(try, c.HandOver.Count, r.Locks())
		require.LessOrEqual(try, c.HandOver.P50, r.Results[result.Acquire].P50, "part of the wait")
		require.GreaterOrEqual(try, c.LongestWaitUs, r.Results[result.Acquire].Max)
		require.Empty(try, r.Failures)
		require.Zero(try, r.Results[result.Renew].Count)
	})
}
