package e2e

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests have settings of servers and of Go that users have, and the other tests do not.

// bareCluster returns the primaries of a Cluster that announces no addresses.
func bareCluster(t *testing.T, primaries int) []*redistest.Server {
	servers := redistest.BareForTest(t, primaries, "", "--cluster-enabled", "yes")
	host, port, _ := net.SplitHostPort(servers[0].Addr())
	for i, s := range servers {
		admin := plainClient(t, s)
		require.NoError(t, admin.ClusterAddSlotsRange(t.Context(), i*wire.Slots/primaries, (i+1)*wire.Slots/primaries-1).Err())
		if i > 0 {
			require.NoError(t, admin.ClusterMeet(t.Context(), host, port).Err())
		}
	}
	for _, s := range servers {
		admin := plainClient(t, s)
		eventually(t, func() bool { return strings.Contains(admin.ClusterInfo(t.Context()).Val(), "cluster_state:ok") })
	}
	return servers
}

func bareSentinelURL(t *testing.T) string {
	host, port, _ := net.SplitHostPort(redistest.BareForTest(t, 1, "")[0].Addr())
	redistest.BareForTest(t, 1, "", "--replicaof", host, port)
	sentinels := redistest.BareForTest(t, 3, "sentinel monitor locks "+host+" "+port+" 2\n", "--sentinel")
	return "redis+sentinel://" + sentinels[0].Addr() + "?master_name=locks"
}

func TestAServerASentinelSetAndAClusterWorkWithTheirDefaultSettings(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) (url string){
		"server":           func(t *testing.T) string { return redistest.BareForTest(t, 1, "")[0].URL() },
		"Sentinel set":     bareSentinelURL,
		"Cluster of one":   func(t *testing.T) string { return "redis+cluster://" + bareCluster(t, 1)[0].Addr() },
		"Cluster of three": func(t *testing.T) string { return "redis+cluster://" + bareCluster(t, 3)[0].Addr() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, urls := t.Context(), []string{start(t)}
			holder, waiter := openURLs(t, urls, redlock.WithFencing()), openURLs(t, urls)
			k, err := holder.Acquire(ctx, "orders", shortTTL, redlock.Wait(soon)) // the servers are new
			require.NoError(t, err)
			require.NoError(t, k.Renew(ctx, ampleTTL))
			waited := world.Go(func() error {
				nothing := func(context.Context, *redlock.Lock) error { return nil }
				return waiter.Do(ctx, "orders", shortTTL, nothing, redlock.Shared(), redlock.Wait(soon))
			})
			eventually(t, func() bool { return waiter.Stats().Waiting == 1 })
			require.NoError(t, k.Release(ctx))
			require.NoError(t, <-waited)
			require.Empty(t, holder.Stats().Nodes[0].Unguarded)
			report, err := holder.Check(ctx)
			require.NoError(t, err)
			require.NoError(t, report.Nodes[0].Err)
		})
	}
}

func TestAClusterOfOneServerIsReachedAtTheMappedPortOfItsURL(t *testing.T) {
	long.Test(t)
	t.Parallel()
	mapped := redistest.ProxyForTest(t, bareCluster(t, 1)[0].Addr())
	nodes, err := address.Parse([]string{"redis+cluster://" + mapped.Addr()}, soon)
	require.NoError(t, err)
	client := nodes[0].NewClient().(*redis.ClusterClient)
	defer func() { _ = client.Close() }()
	primary, err := client.MasterForKey(t.Context(), "orders")
	require.NoError(t, err)
	require.Equal(t, mapped.Addr(), primary.Options().Addr)

	_, err = openURLs(t, []string{"redis+cluster://" + mapped.Addr()}).Acquire(t.Context(), "orders", shortTTL, redlock.Wait(soon))
	require.NoError(t, err)
}

func TestAClusterNamesTheCauseOfAnError(t *testing.T) {
	long.Test(t)
	t.Parallel()
	ctx, server := t.Context(), bareCluster(t, 1)[0]
	admin := plainClient(t, server)
	acquire := func() error {
		l := openURLs(t, []string{"redis+cluster://" + server.Addr()}, redlock.WithRestartGuard(redlock.GuardOff))
		_, err := l.TryAcquire(ctx, "orders", ampleTTL)
		return err
	}

	require.NoError(t, os.Mkdir(filepath.Join(admin.ConfigGet(ctx, "dir").Val()["dir"], "dump.rdb"), 0o700))
	require.NoError(t, admin.BgSave(ctx).Err())
	eventually(t, func() bool { return admin.Set(ctx, "data", "", time.Second).Err() != nil })
	require.ErrorContains(t, acquire(), "persist")
	require.NotContains(t, acquire().Error(), "omitted")

	t.Run("unknown-endpoint", func(t *testing.T) {
		needs(t, server, 7, 0, "cluster-preferred-endpoint-type")
		require.NoError(t, admin.ConfigSet(ctx, "save", "").Err())
		require.NoError(t, admin.ConfigSet(ctx, "cluster-preferred-endpoint-type", "unknown-endpoint").Err())
		require.NoError(t, acquire())
	})
}

// A mode of the runtime is fixed before any package is initialized, so it needs a new process.
func TestLocksWorkInOtherModesOfGo(t *testing.T) {
	t.Parallel()
	program, err := os.Executable()
	require.NoError(t, err)
	child := exec.Command(program, "-test.v", "-test.run=^TestRealServersOverTLS$")
	child.Env = append(os.Environ(), "GODEBUG=fips140=only,panicnil=1")
	output, err := child.CombinedOutput()
	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "=== RUN")
}
