package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The wait is longer than this run, and would leave time for one cycle only.
func TestTheWaitForNewNodesIsNotMeasured(t *testing.T) {
	long.Test(t)
	t.Parallel()
	urls := redistest.URLs(redistest.FreshForTest(t, 3))
	status, r, stderr := runJSON(t, t.Context(), "-nodes", strings.Join(urls, ","), "-d", "1s", "-c", "1", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Greater(t, r.Locks(), int64(1))
}
