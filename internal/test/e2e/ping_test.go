package e2e

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersPassPingThroughEveryKindOfClient(t *testing.T) {
	t.Parallel()
	for _, inClusterMode := range []bool{false, true} { // with all slots on one server, a plain client works too
		server := startFor(t, 1, inClusterMode)[0]
		for _, kind := range clientKinds {
			if kind.cluster && !inClusterMode {
				continue
			}
			c := kind.make(server.Addr())
			t.Cleanup(func() { _ = c.Close() })
			require.NoError(t, overClients(t, []redis.UniversalClient{c}).Ping(t.Context()), kind.name)
		}
	}
}

// A client that refuses one command of a pipeline refuses the locks in that pipeline too.
func TestPingCheckInspectAndForceReleaseBreakNoPipelineOfAnyClusterClient(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for name, node := range clusterClients(cluster) {
		t.Run(name, func(t *testing.T) {
			var refusal atomic.Value
			l := deployment{node}.open(t, redlock.WithTrace(&redlock.Trace{NodeDone: func(info redlock.NodeInfo) {
				if info.Err != nil && strings.Contains(info.Err.Error(), "cannot pipeline") {
					refusal.Store(info.Err.Error())
				}
			}}))
			require.NoError(t, l.Ping(t.Context()))
			report, err := l.Check(t.Context())
			require.NoError(t, err)
			require.NoError(t, report.Nodes[0].Err)
			require.NotEqual(t, "unknown", report.Nodes[0].Version)
			key := unused("job")
			take(t, l, key)
			require.True(t, inspected(t, l, key).Held)
			_, err = l.ForceRelease(t.Context(), key, nil)
			require.NoError(t, err)
			require.Nil(t, refusal.Load())
		})
	}
}

func TestPingFailsOnAClusterThatIsGivenAsAPlainServer(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, server := range cluster.Servers() { // one of them serves the key of a ping
		t.Run("URL", func(t *testing.T) {
			t.Parallel()
			require.ErrorContains(t, openURLs(t, []string{server.Addr()}).Ping(t.Context()), "redis+cluster://")
		})
		for _, kind := range clientKinds {
			if kind.cluster || kind.name == "wrapper" || kind.name == "Ring" { // the Locker takes these for clients of the whole Cluster
				continue
			}
			t.Run(kind.name, func(t *testing.T) {
				t.Parallel()
				c := kind.make(server.Addr())
				t.Cleanup(func() { _ = c.Close() })
				require.ErrorContains(t, overClients(t, []redis.UniversalClient{c}).Ping(t.Context()), "redis+cluster://")
			})
		}
	}
}

func TestPingFailsOnAServerInClusterModeWithoutSlots(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1, "--cluster-enabled", "yes")
	require.ErrorContains(t, openURLs(t, redistest.URLs(servers)).Ping(t.Context()), "CLUSTERDOWN")
}

func TestPingPassesOnTheOneServerOfAClusterThatHasTheSlotOfTheKeyPrefix(t *testing.T) {
	t.Parallel()
	passed := 0
	for _, server := range redistest.ClusterForTest(t).Servers() {
		l := openURLs(t, []string{server.Addr()}, redlock.WithKeyPrefix("{app}:"))
		if l.Ping(t.Context()) == nil {
			passed++
			take(t, l, "orders")
		}
	}
	require.Equal(t, 1, passed)
}
