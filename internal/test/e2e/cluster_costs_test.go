package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// callsOf returns how often a server has run a command.
func callsOf(t *testing.T, admin *redis.Client, command string) (calls int) {
	t.Helper()
	info := admin.InfoMap(t.Context(), "commandstats")
	require.NoError(t, info.Err())
	if line := info.Item("Commandstats", "cmdstat_"+command); line != "" {
		_, err := fmt.Sscanf(line, "calls=%d", &calls)
		require.NoError(t, err)
	}
	return calls
}

// infosPerAcquire returns how often primary i runs INFO for each acquire, in or outside scripts, beyond the periodic checks.
func infosPerAcquire(t *testing.T, l *redlock.Locker, cluster *redistest.Cluster, i int) float64 {
	t.Helper()
	const acquires, checksPerSecond = 100, 16 // eight checks, of two commands before Redis 7
	tag, admin := tagOn(cluster, i), plainClient(t, cluster.Primary(i))
	awaitGrant(t, l, tag, ampleTTL)
	begin := time.Now()
	before := callsOf(t, admin, "info")
	for range acquires {
		_, err := l.TryAcquire(t.Context(), unused(tag), ampleTTL)
		require.NoError(t, err)
	}
	after := callsOf(t, admin, "info")
	return (float64(after-before) - checksPerSecond*time.Since(begin).Seconds()) / acquires
}

func requireNoINFOPerAcquire(t *testing.T, l *redlock.Locker, cluster *redistest.Cluster, when string) {
	t.Helper()
	for i := range redistest.Primaries {
		require.Less(t, infosPerAcquire(t, l, cluster, i), 0.25, "primary %d %s", i, when)
	}
}

func TestClusterRunsNoINFOAndNoScriptForAnAcquireThroughAURLOrAClient(t *testing.T) {
	t.Parallel()
	cluster, brief := redistest.ClusterForTest(t), redlock.WithRestartGuard(redlock.GuardBrief)
	servers := newMeter(t, cluster.Servers())
	for way, open := range map[string]func() *redlock.Locker{
		"through a URL":           func() *redlock.Locker { return openCluster(t, cluster, brief) },
		"through a ClusterClient": func() *redlock.Locker { return deployment{clusterClients(cluster)["ClusterClient"]}.open(t, brief) },
	} {
		l := open()
		before := servers.read(t)
		requireNoINFOPerAcquire(t, l, cluster, way)
		require.Equal(t, before.scripts, servers.read(t).scripts, way)
		require.NoError(t, l.Close())
	}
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
