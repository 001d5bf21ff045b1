package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

func requireFailoverPause(t *testing.T, l *redlock.Locker, key string) {
	t.Helper()
	_, err := l.TryAcquire(t.Context(), key, 2*time.Minute)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "may have failed over")
}

// followAndPromote makes a server the replica of a primary, and then a primary again.
func followAndPromote(t *testing.T, server, primary *redis.Client) {
	t.Helper()
	host, port, _ := strings.Cut(primary.Options().Addr, ":")
	require.NoError(t, server.Do(t.Context(), "replicaof", host, port).Err())
	eventually(t, func() bool { return wire.InfoField(server.Info(t.Context()).Val(), "master_link_status") == "up" })
	require.NoError(t, server.Do(t.Context(), "replicaof", "no", "one").Err())
}

func TestANewLockerGetsNoKeyFromAServerThatHasJustBeenPromotedInAFailover(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 2, "--repl-diskless-sync", "no")
	admin := plainClient(t, servers[1])
	followAndPromote(t, admin, plainClient(t, servers[0]))
	id := wire.InfoField(admin.Info(t.Context()).Val(), "master_replid")

	requireFailoverPause(t, openURLs(t, redistest.URLs(servers[1:])), "orders")
	require.Regexp(t, "^"+id+` \d+$`, admin.Get(t.Context(), "redlock-greeting-failover").Val())
	wrapped := struct{ redis.UniversalClient }{plainClient(t, servers[1])}
	requireFailoverPause(t, overClients(t, []redis.UniversalClient{wrapped}), "orders")

	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "app", "on", ">pw", "+@all", "~app:*").Err())
	report, err := openURLs(t, []string{"redis://app:pw@" + servers[1].Addr()}).Check(t.Context())
	require.NoError(t, err)
	require.Contains(t, fmt.Sprint(report.Findings), "each new client waits for a TTL: give the user ~redlock-greeting*")
}

// The server never reaches its primary, so its own first replica makes it forget that it had another history.
func TestAFirstReplicaHidesNoPromotionFromANewLocker(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3, "--repl-diskless-sync", "no")
	admin := plainClient(t, servers[0])
	require.NoError(t, servers[2].Kill())
	follow := func(replica *redis.Client, addr string) {
		host, port, _ := strings.Cut(addr, ":")
		require.NoError(t, replica.Do(t.Context(), "replicaof", host, port).Err())
	}
	follow(admin, servers[2].Addr())
	require.NoError(t, admin.Do(t.Context(), "replicaof", "no", "one").Err())
	follow(plainClient(t, servers[1]), servers[0].Addr())
	eventually(t, func() bool {
		id := wire.ReadInfo(admin.Info(t.Context()).Val())
		return id.HasReplica && !id.WasReplica
	})
	requireFailoverPause(t, openURLs(t, redistest.URLs(servers[:1])), "orders")
}

func TestANewLockerPausesOnlyTheShardOfAClusterThatHasFailedOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	cluster.FailOver(0)
	for name, node := range clusterClients(cluster) {
		t.Run(name, func(t *testing.T) {
			l := overClients(t, []redis.UniversalClient{node.connect(t)})
			requireFailoverPause(t, l, tagOn(cluster, 0))
			take(t, l, unused(tagOn(cluster, 1)))
		})
	}
	require.Len(t, primaryOf(t, cluster, tagOn(cluster, 0)).Keys(t.Context(), "redlock-greeting-failover*").Val(), 1)
	require.Empty(t, primaryOf(t, cluster, tagOn(cluster, 1)).Keys(t.Context(), "redlock-greeting*").Val())
}

func TestCheckNamesTheRightsWithoutWhichAFailoverCannotBeDated(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 2, "--repl-diskless-sync", "no")
	admin := plainClient(t, servers[0])
	host, port, _ := strings.Cut(servers[0].Addr(), ":")
	require.NoError(t, plainClient(t, servers[1]).Do(t.Context(), "replicaof", host, port).Err())
	eventually(t, func() bool { return wire.InfoField(admin.Info(t.Context()).Val(), "connected_slaves") == "1" })
	for i, c := range []struct{ keys, list, want string }{
		{"~app:*", "-client", `each new client waits for a TTL: give the user ~redlock-greeting\* and \+client\|list$`},
		{"~*", "-client", `longer than needed after a failover: give the user \+client\|list$`},
		{"~*", "+client", `failover\)$`},
	} {
		user := fmt.Sprint("user", i)
		require.NoError(t, admin.Do(t.Context(), "acl", "setuser", user, "on", ">pw", "+@all", c.keys, c.list).Err())
		report, err := openURLs(t, []string{"redis://" + user + ":pw@" + servers[0].Addr()}).Check(t.Context())
		require.NoError(t, err)
		found := slices.IndexFunc(report.Findings, func(f check.Finding) bool { return f.Code == "has-replicas" })
		require.GreaterOrEqual(t, found, 0)
		require.Regexp(t, c.want, report.Findings[found].Text)
	}
}

func TestPingFailsOnOneServerOfAClusterAlsoForAUserWithFewKeys(t *testing.T) {
	t.Parallel()
	server := redistest.ClusterForTest(t).Primary(0)
	require.NoError(t, plainClient(t, server).Do(t.Context(), "acl", "setuser", "app", "on", ">pw", "+@all", "~app:*").Err())
	require.ErrorContains(t, openURLs(t, []string{"redis://app:pw@" + server.Addr()}).Ping(t.Context()), "redis+cluster://")
}
