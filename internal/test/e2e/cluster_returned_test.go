package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// withReturnedPrimary returns a Cluster whose primary 0 has hung and is back, but is still called failed by its peers. They
// would forgive it after two cluster-node-timeouts, which outlast the test.
func withReturnedPrimary(t *testing.T) *redistest.Cluster {
	cluster := redistest.ClusterForTest(t)
	returned, peers := cluster.Primary(0), cluster.Servers()[1:]
	plainly(t, cluster.Servers(), "config", "set", "cluster-require-full-coverage", "no")
	returned.PauseForTest(t)
	plainly(t, peers, "config", "set", "cluster-node-timeout", 1000)
	for _, peer := range peers {
		admin := plainClient(t, peer)
		eventually(t, func() bool { return strings.Contains(admin.ClusterNodes(t.Context()).Val(), "master,fail,") })
	}
	plainly(t, peers, "config", "set", "cluster-node-timeout", time.Hour.Milliseconds())
	require.NoError(t, returned.Resume())
	for i, server := range cluster.Servers() {
		admin, key := plainClient(t, server), cluster.KeyOn(i, "write")
		eventually(t, func() bool { return admin.Set(t.Context(), key, 1, 0).Err() == nil })
	}
	return cluster
}

func TestAClustersReturnedPrimaryGetsCommandsWhileItsPeersStillCallItFailed(t *testing.T) {
	t.Parallel()
	cluster := withReturnedPrimary(t)
	peer, off := cluster.Primary(1), redlock.WithRestartGuard(redlock.GuardOff)
	// go-redis asks a random server for the map of slots, and the returned primary calls itself online. So one grant proves little.
	requireGrants := func(t *testing.T, open func() *redlock.Locker) {
		for range 5 {
			k := take(t, open(), cluster.KeyOn(0, unused("key")))
			require.NoError(t, k.Renew(t.Context(), ampleTTL))
		}
	}
	t.Run("URL", func(t *testing.T) {
		requireGrants(t, func() *redlock.Locker { return openURLs(t, []string{"redis+cluster://" + peer.Addr()}, off) })
	})
	node := newClient(func() redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{peer.Addr()}})
	})
	t.Run("ClusterClient", func(t *testing.T) {
		requireGrants(t, func() *redlock.Locker { return overClients(t, []redis.UniversalClient{node.connect(t)}, off) })
	})
	t.Run("a wrapper whose user may not call CLUSTER SHARDS", func(t *testing.T) {
		needs(t, peer, 7, 0, "CLUSTER SHARDS")
		plainly(t, cluster.Servers(), "acl", "setuser", "default", "-cluster|shards")
		requireGrants(t, func() *redlock.Locker { return overClients(t, []redis.UniversalClient{wrapper{node.connect(t)}}, off) })
	})
}
