package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/redistest"
)

// The wait is longer than this run, and would leave time for one cycle only.
func TestTheWaitForNewNodesIsNotMeasured(t *testing.T) {
	redistest.ForTest(t, 1) // skips where there is none
	undisturbed(t, func(try *assert.CollectT) {
		urls := redistest.URLs(redistest.FreshForTest(t, 3))
		s, err := settings.Parse([]string{"-nodes", strings.Join(urls, ","), "-d", "300ms", "-c", "1"})
		require.NoError(try, err)
		r, err := (&command{stdout: io.Discard, stderr: io.Discard}).measure(t.Context(), s)
		require.NoError(try, err)
		require.Greater(try, int(r.Locks()), 2)
	})
}
