package e2e

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// The locks of these tests have ampleTTL, so a key that is granted at all was not paused.

func openCluster(t *testing.T, cluster *redistest.Cluster, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	l, err := redlock.Open([]string{cluster.URL()}, append([]redlock.Option{patient}, opts...)...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	require.NoError(t, take(t, l, unused("opened")).Release(t.Context()))
	return l
}

// primaryOf returns a client of the server that owns the slot of a key.
func primaryOf(t *testing.T, cluster *redistest.Cluster, key string) *redis.Client {
	t.Helper()
	client := redis.NewClusterClient(cluster.Options())
	t.Cleanup(func() { _ = client.Close() })
	primary, err := client.MasterForKey(t.Context(), key)
	require.NoError(t, err)
	return primary
}

// awaitPause asks for a key until the guard is the reason of the refusal. The key must never be granted. A withheld
// attempt has stored its token too, and is rolled back in the background, so the next Locker can find the key held for a moment.
func awaitPause(t *testing.T, l *redlock.Locker, key string, opts ...redlock.AcquireOption) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		_, err := l.TryAcquire(t.Context(), key, ampleTTL, opts...)
		require.ErrorIs(t, err, redlock.ErrNotAcquired, key)
		if errors.Is(err, redlock.ErrNoQuorum) && strings.Contains(err.Error(), "vote withheld") {
			return
		}
		require.Less(t, time.Since(begin), soon, err)
	}
}

// grantsEveryKind takes locks of all kinds with a tag, and lets a waiter take over one.
func grantsEveryKind(t *testing.T, l *redlock.Locker, tag string) {
	t.Helper()
	awaitGrant(t, l, tag, ampleTTL)
	for _, kind := range []redlock.AcquireOption{redlock.Shared(), redlock.Permits(2)} {
		key := unused(tag)
		take(t, l, key, kind)
		take(t, l, key, kind)
	}
	take(t, l, unused(tag), redlock.MinHold(time.Minute))
	first, err := l.TryAcquireAll(t.Context(), []string{unused(tag), unused(tag)}, ampleTTL)
	require.NoError(t, err)
	_, err = l.Acquire(t.Context(), first.Key(), ampleTTL, redlock.Wait(soon), redlock.OnWait(func(reason error) {
		require.ErrorIs(t, reason, redlock.ErrHeld)
		require.NoError(t, first.Release(t.Context()))
	}))
	require.NoError(t, err)
}

// A failover pauses the shard unless one round trip takes less than 100 ms (docs/sentinel-cluster.md#cluster), so this test
// is not parallel.
func TestClusterGrantsEveryKindOfLockThroughoutARollingRestart(t *testing.T) {
	cluster := redistest.ReplicatedClusterForTest(t)
	lockers := []*redlock.Locker{
		openCluster(t, cluster),
		deployment{clusterClients(cluster)["ClusterClient"]}.open(t, redlock.WithFencing()),
		deployment{clusterClients(cluster)["ReadOnly"]}.open(t, redlock.WithRestartGuard(redlock.GuardStrict)),
		deployment{clusterClients(cluster)["wrapper"]}.open(t),
	}
	for _, i := range long.Size([]int{0, 0}, []int{0, 0, 1, 2}) {
		// A new Locker has not seen the earlier failovers, so its guard would wait until each primary has run for a TTL.
		holder, tag := openCluster(t, cluster, redlock.WithRestartGuard(redlock.GuardOff)), tagOn(cluster, i)
		held := take(t, holder, unused(tag))
		require.NoError(t, holder.Close())
		cluster.FailOver(i)
		for _, l := range lockers {
			grantsEveryKind(t, l, tag)
			requireHeld(t, l, held.Key())
		}
		cluster.RestartReplica(i)
	}
}

func TestClusterPausesTheSlotsOfARestartedPrimaryUnderAnyNameAndWhereverTheyMove(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	var name string // lies on primary 1, and with the prefix on primary 0
	for name == "" || wire.Slot("app:"+name) >= wire.Slots/redistest.Primaries {
		name = cluster.KeyOn(1, unused("key"))
	}
	hooked := func() redis.UniversalClient {
		client := redis.NewClusterClient(cluster.Options())
		client.AddHook(prefixHook)
		return client
	}
	managed := func() redis.UniversalClient {
		client := relayedCluster(cluster, "ClusterClient", redistest.RelayForTest(t, forbidsInfoInScripts))()
		client.AddHook(prefixHook)
		return client
	}
	idle, err := redlock.New([]redis.UniversalClient{newClient(hooked).connect(t)}, patient)
	require.NoError(t, err)
	defer func() { _ = idle.Close() }()
	eventually(t, func() bool { return idle.Stats().Nodes[0].RoundTrip > 0 }, "its first vote will show the hook")
	plain, wrapped := openCluster(t, cluster), deployment{clusterClients(cluster)["wrapper"]}.open(t)
	keys := map[*redlock.Locker]string{
		plain: "app:" + name, wrapped: "app:" + name, openCluster(t, cluster, redlock.WithKeyPrefix("app:")): name,
		deployment{hooked}.open(t): name, deployment{managed}.open(t): name, idle: name,
	}
	observer := clusterClients(cluster)["ClusterClient"].connect(t)
	awaitPauses := func() {
		for l, key := range keys {
			awaitPause(t, l, key)
			eventually(t, func() bool { // the next Locker would be refused by this one's token
				return errors.Is(observer.Get(t.Context(), "app:"+name).Err(), redis.Nil)
			}, "the attempt is rolled back")
		}
	}

	late := deployment{hooked}.open(t)
	cluster.Restart(0)
	eventually(t, func() bool { return idle.Stats().Nodes[0].Restarts > 0 })
	awaitPauses()
	for _, l := range []*redlock.Locker{plain, wrapped} {
		awaitPause(t, l, unused("{"+keys[l]+"}"), redlock.Shared())
		awaitPause(t, l, unused("{"+keys[l]+"}"), redlock.Permits(2))
		grantsEveryKind(t, l, tagOn(cluster, 1))
	}
	cluster.MoveSlot("app:"+name, 1, func(string) {})
	keys[late] = name // its vote comes from the owner of the slot that the guard would work out
	awaitPauses()
}

func TestClusterPausesTheSourceOfAMoveWhoseTargetRestarts(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster, ctx := redistest.ClusterForTest(t), t.Context()
	key := cluster.KeyOn(0, "key")
	source, target := primaryOf(t, cluster, key), primaryOf(t, cluster, tagOn(cluster, 1))
	lockers := []*redlock.Locker{openCluster(t, cluster), deployment{clusterClients(cluster)["wrapper"]}.open(t)}
	require.NoError(t, target.Do(ctx, "cluster", "setslot", wire.Slot(key), "importing", source.ClusterMyID(ctx).Val()).Err())
	require.NoError(t, source.Do(ctx, "cluster", "setslot", wire.Slot(key), "migrating", target.ClusterMyID(ctx).Val()).Err())
	holder := openCluster(t, cluster)
	take(t, holder, key)
	require.NoError(t, holder.Close())
	lockers = append(lockers, openCluster(t, cluster)) // the source's counts never change for this one

	cluster.Restart(1)
	require.NoError(t, source.Do(ctx, "cluster", "setslot", wire.Slot(key), "stable").Err())
	for _, l := range lockers {
		awaitPause(t, l, tagOn(cluster, 1)) // no pause begins while a primary still counts as down
		awaitPause(t, l, key)
		awaitGrant(t, l, tagOn(cluster, 2), ampleTTL)
	}
}

func TestClusterPausesOnlyTheSlotsThatMoveWhenAShardJoins(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	l, first, second := openCluster(t, cluster), tagOn(cluster, 0), tagOn(cluster, 1)
	joiner := cluster.AddPrimary(redistest.ForTest)
	for _, moved := range []string{first, second} { // only its vote shows that the second has moved
		cluster.MoveSlot(moved, joiner, func(string) {})
		awaitPause(t, l, moved)
		for i := range redistest.Primaries {
			awaitGrant(t, l, tagOn(cluster, i), ampleTTL)
		}
	}
}

func TestClusterPausesAShardWhoseFormerPrimaryHadMoreWrites(t *testing.T) {
	t.Parallel()
	cluster, ctx := redistest.OneShardClusterForTest(t), t.Context()
	former, successor := plainClient(t, cluster.Servers()[0]), plainClient(t, cluster.Servers()[1])
	var questions atomic.Int32
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		if strings.Join(command, " ") == "info commandstats" {
			questions.Add(1)
		}
		return redistest.Verdict{}
	})
	l := deployment{relayedCluster(cluster, "ClusterClient", relay)}.open(t)
	lockers := []*redlock.Locker{l}
	for _, node := range clusterClients(cluster) {
		lockers = append(lockers, deployment{node}.open(t))
	}
	require.NoError(t, successor.ConfigSet(ctx, "masterauth", "wrong").Err())
	require.NoError(t, former.ClientKillByFilter(ctx, "type", "replica").Err())
	require.NoError(t, former.Set(ctx, "key", "a holder's token", ampleTTL).Err())
	require.NoError(t, successor.Do(ctx, "cluster", "failover", "takeover").Err())
	eventually(t, func() bool { return strings.Contains(former.Info(ctx).Val(), "master_link_status:up") })

	for _, each := range lockers {
		awaitPause(t, each, "key")
	}
	eventually(t, func() bool { return questions.Load() > 6 }, "the Locker has sought a proof")
	awaitPause(t, l, "key")
}
