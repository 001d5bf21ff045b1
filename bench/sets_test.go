package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestASentinelSetAndAClusterAreMeasuredByTheirURLs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set, cluster := redistest.SentinelSetForTest(t), redistest.ClusterForTest(t)
	redistest.DemandLogin(t, append(set.Servers(), cluster.Servers()...), "locks", "s3cret")
	for _, url := range []string{
		set.URL() + "&username=locks&password=s3cret",
		strings.Replace(cluster.URL(), "://", "://locks:s3cret@", 1),
	} {
		status, stdout, stderr := runFor(t, t.Context(), "-nodes", url, "-d", "300ms")
		require.Equal(t, exitMeasured, status, stderr)
		require.Regexp(t, `acquire +[1-9]`, stdout)
		require.Regexp(t, `(Redis|Valkey|Memurai) \d`, stdout, "the pings have reached a server")
		require.NotContains(t, stdout+stderr, "s3cret")
	}
}
