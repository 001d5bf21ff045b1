package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestAFullNodeAndARestartedOneAreFoundToHaveNoVote(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	require.NoError(t, adminOf(t, servers[0]).ConfigSet(t.Context(), "maxmemory", "1").Err())
	require.NoError(t, servers[1].Kill())
	require.NoError(t, servers[1].RestartEmpty())

	list := strings.Join(redistest.URLs(servers), ",")
	status, r, stderr := runJSON(t, t.Context(), "-nodes", list, "-ttl", "5m", "-d", "1s", paced)
	require.Equal(t, exitMeasured, status, stderr)
	require.Contains(t, r.Nodes[0].Refuses, "out of memory")
	require.NotNil(t, r.Nodes[1].Withheld)
	require.True(t, r.Nodes[1].Withheld.AtEnd)
	require.Contains(t, r.Nodes[1].Withheld.Reason, "its vote counts in")
	for _, n := range r.Nodes[2:] {
		require.Empty(t, n.Refuses)
		require.Nil(t, n.Withheld)
	}
}
