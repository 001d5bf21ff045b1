package e2e

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// clusterClients returns the kinds of clients of a Cluster.
func clusterClients(cluster *redistest.Cluster) map[string]newClient {
	with := func(change func(*redis.ClusterOptions)) newClient {
		return func() redis.UniversalClient {
			options := cluster.Options()
			change(options)
			return redis.NewClusterClient(options)
		}
	}
	kinds := map[string]newClient{
		"ClusterClient":  with(func(*redis.ClusterOptions) {}),
		"ReadOnly":       with(func(o *redis.ClusterOptions) { o.ReadOnly = true }),
		"RouteRandomly":  with(func(o *redis.ClusterOptions) { o.RouteRandomly = true }),
		"RouteByLatency": with(func(o *redis.ClusterOptions) { o.RouteByLatency = true }),
		"dynamic resolver": func() redis.UniversalClient {
			client := redis.NewClusterClient(cluster.Options())
			client.SetCommandInfoResolver(client.NewDynamicResolver())
			return client
		},
		"wrapped resolver": func() redis.UniversalClient {
			client := redis.NewClusterClient(cluster.Options())
			client.SetCommandInfoResolver(client.NewDynamicResolver())
			return struct{ redis.UniversalClient }{client}
		},
		"wrapper": func() redis.UniversalClient {
			return struct{ redis.UniversalClient }{redis.NewClusterClient(cluster.Options())}
		},
	}
	if raceDetector { // go-redis measures the latency of a server while it still sets up the client for it
		delete(kinds, "RouteByLatency")
	}
	return kinds
}

// tagOn returns a new {tag} of keys on primary i.
func tagOn(cluster *redistest.Cluster, i int) string {
	return "{" + cluster.KeyOn(i, unused("slot")) + "}"
}

func TestClusterOffersEverythingThroughEveryKindOfClient(t *testing.T) {
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	offersEverythingThrough(t, quickly(clusterClients(cluster), clusterKinds...), cluster.Servers())
}

func TestClustersAsThreeNodesOfferEverything(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var d deployment
	var servers []*redistest.Server
	for range 3 {
		cluster := redistest.ClusterForTest(t)
		d = append(d, clusterClients(cluster)["ClusterClient"])
		servers = append(servers, cluster.Servers()...)
	}
	offersEverything(t, d, servers)
}

func TestClusterRefusesKeysOfDifferentSlotsAndNamesTheRemedy(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for name, node := range clusterClients(cluster) {
		t.Run(name, func(t *testing.T) {
			l := deployment{node}.open(t)
			for other := range 2 { // the same primary, and another one
				keys := []string{cluster.KeyOn(0, unused("debit")), cluster.KeyOn(other, unused("credit"))}
				_, err := l.TryAcquireAll(t.Context(), keys, ampleTTL)
				require.ErrorContains(t, err, "tag")
				for _, key := range keys {
					take(t, l, key)
				}
			}
		})
	}
}

// forEachPrimary upsets each primary in a Cluster of its own, and checks what the guard does.
func forEachPrimary(t *testing.T, failover bool, happen func(cluster *redistest.Cluster, i int)) {
	kinds := [redistest.Primaries][]string{
		{"ClusterClient", "ReadOnly", "dynamic resolver"},
		{"ClusterClient", "RouteRandomly", "wrapped resolver"},
		{"ClusterClient", "RouteByLatency", "wrapper"},
	}
	for i, names := range kinds {
		t.Run(fmt.Sprint("primary ", i), func(t *testing.T) {
			t.Parallel()
			cluster := redistest.ReplicatedClusterForTest(t)
			clients := clusterClients(cluster)
			maps.DeleteFunc(clients, func(name string, _ newClient) bool { return !slices.Contains(names, name) })
			isGuardedAgainst(t, upset{
				happen:   func() { happen(cluster, i) },
				failover: failover,
				hit:      tagOn(cluster, i),
				spared:   tagOn(cluster, (i+1)%redistest.Primaries),
			}, clients)
		})
	}
}

func TestClusterPausesTheShardOfAnyPrimaryThatCrashes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	forEachPrimary(t, true, func(cluster *redistest.Cluster, i int) {
		cluster.Crash(i)
		cluster.Promote(i)
	})
}

func TestClusterPausesTheShardOfAnyPrimaryThatRestarts(t *testing.T) {
	long.Test(t)
	t.Parallel()
	forEachPrimary(t, false, (*redistest.Cluster).Restart)
}

func TestClusterServesTheKeysOfOtherPrimariesWhileOneIsDown(t *testing.T) {
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	dead, alive := tagOn(cluster, 0), tagOn(cluster, 1)
	kinds, held := clusterClients(cluster), make(map[*redlock.Locker]*redlock.Lock)
	for _, name := range []string{"ClusterClient", "wrapper"} {
		l := deployment{kinds[name]}.open(t)
		held[l] = take(t, l, unused(alive))
	}
	primary := cluster.Primary(0)
	cluster.Crash(0)
	for l, k := range held {
		awaitOutageOf(t, l, primary, dead)
		require.NoError(t, k.Renew(t.Context(), ampleTTL))
		_, err := l.TryAcquire(t.Context(), unused(alive), ampleTTL)
		require.NoError(t, err)
	}
}

// awaitOutageOf waits until l knows that the primary of a tag is down.
func awaitOutageOf(t *testing.T, l *redlock.Locker, primary *redistest.Server, tag string) {
	t.Helper()
	eventually(t, func() bool {
		_, err := l.TryAcquire(t.Context(), unused(tag), ampleTTL)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		return strings.Contains(err.Error(), "primary "+primary.Addr()) && l.Stats().Nodes[0].PrimariesDown == 1
	}, "the error names the primary")
}

// A dead primary redirects no one, and the client here never reloads its map of slots by the clock.
func TestClusterIsFollowedToTheSuccessorOfAPrimaryThatHasBeenDownForAWhile(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, fail := range map[string]func(*redistest.Cluster, int){
		"crash": (*redistest.Cluster).Crash,
		"hang":  (*redistest.Cluster).Hang,
	} {
		t.Run(name, func(t *testing.T) {
			if name == "hang" {
				long.Test(t)
			}
			t.Parallel()
			cluster := redistest.ReplicatedClusterForTest(t)
			plain := func() redis.UniversalClient {
				options := cluster.Options()
				options.ClusterStateReloadInterval = time.Hour
				options.PoolSize = 1 // the client stops dialing after so many failures, and may reload until then
				return redis.NewClusterClient(options)
			}
			wrapped := func() redis.UniversalClient { return wrapper{plain()} }
			brief := redlock.WithRestartGuard(redlock.GuardBrief)
			lockers := []*redlock.Locker{deployment{plain}.open(t, brief), deployment{wrapped}.open(t, brief)}
			primary, tag := cluster.Primary(0), tagOn(cluster, 0)
			fail(cluster, 0)
			for _, l := range lockers {
				awaitOutageOf(t, l, primary, tag)
			}
			cluster.Promote(0)
			for _, l := range lockers {
				awaitGrant(t, l, tag, ampleTTL)
			}
		})
	}
}

func TestClusterIsNoCriticalFindingOfCheck(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for name, node := range clusterClients(cluster) {
		if name == "dynamic resolver" { // it refuses to send INFO and CONFIG in a pipeline
			continue
		}
		report, err := deployment{node}.open(t).Check(t.Context())
		require.NoError(t, err)
		severities := make(map[string]check.Severity)
		for _, f := range report.Findings {
			require.NotEqual(t, check.Critical, f.Severity, "%s: %s", name, f.Text)
			severities[f.Code] = f.Severity
		}
		require.Equal(t, check.Warning, severities["cluster-mode"], name)
	}
}

func TestClusterAsOneOfThreeNodesKeepsLocksExclusiveAndHeldThroughFailoversAndAMovingSlot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	kinds, tags := clusterClients(cluster), []string{tagOn(cluster, 0), tagOn(cluster, 1), tagOn(cluster, 2)}
	w := startWorkload(t, []newClient{kinds["ClusterClient"], kinds["RouteRandomly"], kinds["wrapper"]}, tags)
	cluster.MoveSlot(tags[2], 0, w.goesOn)
	w.renewsOn(3, "after a slot has moved")
	cluster.FailOver(0)
	w.goesOn("after a planned failover")
	w.renewsOn(3, "after a planned failover")
	cluster.Crash(1)
	w.goesOn("without a primary")
	cluster.Promote(1)
	w.goesOn("after the crash")
	w.finish()
}

// A restarted primary refuses keys for two seconds, in which no holder can restore one.
func TestClusterUnderGuardBriefLeavesTimeToRestoreOnceItsPrimaryServesKeys(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	rival := deployment{clusterClients(cluster)["ClusterClient"]}.open(t, redlock.WithRestartGuard(redlock.GuardBrief))
	take(t, rival, cluster.KeyOn(1, "other")) // so that it sees the restart at once
	tag, begin := tagOn(cluster, 0), time.Now()
	cluster.Restart(0)
	awaitGrant(t, rival, tag, ampleTTL)
	require.GreaterOrEqual(t, time.Since(begin), 2*guard.Grace)
}

// A Cluster cannot tell whether a waiter still listens, so it gives each one its turn.
func TestClusterAdmitsReadersAfterASecondForEachCrashedWriter(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const writers = 3
	cluster := redistest.ClusterForTest(t)
	node, admins := clusterClients(cluster)["ClusterClient"], newMeter(t, cluster.Servers())
	l := deployment{node}.open(t)
	take(t, l, "schema", redlock.Shared())
	lines := make(map[string]*redistest.Proxy)
	for _, s := range cluster.Servers() {
		lines[s.Addr()] = redistest.ProxyForTest(t, s.Addr())
	}
	writer := dialing(cluster, func(_ context.Context, addr string) string { return lines[addr].Addr() })
	for range writers {
		startWaiter(t, deployment{writer}.open, admins, "schema")
	}
	for _, line := range lines { // so that the writers cannot leave the list
		line.Refuse()
		line.Reset()
	}
	watch := startWatch()
	_, err := l.Acquire(t.Context(), "schema", ampleTTL, redlock.Shared(), redlock.Wait(soon))
	require.NoError(t, err)
	require.Less(t, watch.took(), (writers+1)*time.Second)
}
