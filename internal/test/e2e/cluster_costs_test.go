package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// infosPerAcquire returns how often primary i runs INFO for each acquire, in or outside scripts, beyond the periodic checks.
func infosPerAcquire(t *testing.T, l *redlock.Locker, cluster *redistest.Cluster, i int) float64 {
	t.Helper()
	const acquires, checksPerSecond = 100, 16 // eight checks, of two commands before Redis 7
	tag, admin := tagOn(cluster, i), plainClient(t, cluster.Primary(i))
	infos := func() (calls float64) {
		_, err := fmt.Sscanf(admin.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_info"), "calls=%f", &calls)
		require.NoError(t, err)
		return calls
	}
	awaitGrant(t, l, tag, ampleTTL)
	begin := time.Now()
	before := infos()
	for range acquires {
		_, err := l.TryAcquire(t.Context(), unused(tag), ampleTTL)
		require.NoError(t, err)
	}
	after := infos()
	return (after - before - checksPerSecond*time.Since(begin).Seconds()) / acquires
}

func requireNoINFOPerAcquire(t *testing.T, l *redlock.Locker, cluster *redistest.Cluster, when string) {
	t.Helper()
	for i := range redistest.Primaries {
		require.Less(t, infosPerAcquire(t, l, cluster, i), 0.25, "primary %d %s", i, when)
	}
}

func TestClusterRunsNoINFOForAnAcquireThroughAURL(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	l := openURLs(t, []string{cluster.URL()}, redlock.WithRestartGuard(redlock.GuardBrief))
	requireNoINFOPerAcquire(t, l, cluster, "at first")
}

func TestClusterRunsNoINFOForAnAcquireThroughAURLAfterARestartAndAFailover(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	l := openURLs(t, []string{cluster.URL()}, redlock.WithRestartGuard(redlock.GuardBrief))
	requireNoINFOPerAcquire(t, l, cluster, "at first")
	cluster.Restart(0)
	requireNoINFOPerAcquire(t, l, cluster, "after a restart")
	cluster.FailOver(0)
	requireNoINFOPerAcquire(t, l, cluster, "after a failover")
}
