package e2e

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// openEachWay returns Lockers for the URL and for each of clusterKinds, which have taken and released a lock on every primary.
func openEachWay(t *testing.T, cluster *redistest.Cluster, opts ...redlock.Option) map[string]*redlock.Locker {
	t.Helper()
	lockers := map[string]*redlock.Locker{"URL": openCluster(t, cluster, opts...)}
	for _, kind := range clusterKinds {
		lockers[kind] = deployment{clusterClients(cluster)[kind]}.open(t, opts...)
	}
	for _, l := range lockers {
		for i := range redistest.Primaries {
			require.NoError(t, take(t, l, unused(tagOn(cluster, i))).Release(t.Context()))
		}
	}
	return lockers
}

func TestClusterDelaysNoCallForAnotherShardWhileOneIsStopped(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	const limit = 2 * soon
	timeout := redlock.WithNodeTimeout(limit)
	lockers := openEachWay(t, cluster, timeout)
	lockers["wrapper"] = deployment{func() redis.UniversalClient { // an acquire asks this client, which must not give up sooner
		options := cluster.Options()
		options.ReadTimeout = limit
		return wrapper{redis.NewClusterClient(options)}
	}}.open(t, timeout)
	for i := range redistest.Primaries {
		require.NoError(t, take(t, lockers["wrapper"], unused(tagOn(cluster, i))).Release(t.Context()))
	}
	stopped, healthy := tagOn(cluster, 0), tagOn(cluster, 1)
	cluster.Primary(0).PauseForTest(t)
	var waiting, working sync.WaitGroup
	for way, l := range lockers {
		waiting.Go(func() { // it fails if the others can go on only after its timeout
			_, err := l.TryAcquire(t.Context(), unused(stopped), ampleTTL)
			assert.NoError(t, err, way)
		})
		working.Go(func() {
			for range 100 {
				time.Sleep(20 * time.Millisecond)
				k, err := l.TryAcquire(t.Context(), unused(healthy), ampleTTL)
				assert.NoError(t, errors.Join(err, k.Renew(t.Context(), ampleTTL), k.Release(t.Context())), way)
			}
		})
	}
	working.Wait()
	require.NoError(t, cluster.Primary(0).Resume())
	waiting.Wait()
}

// A short program gives up and exits while a shard stalls. The server runs its SET afterwards.
func TestClusterIsLeftWithoutTheKeyOfALateAcquireAfterClose(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	lockers, tag, admin := openEachWay(t, cluster), tagOn(cluster, 0), plainClient(t, cluster.Primary(0))
	require.NoError(t, admin.ConfigResetStat(t.Context()).Err())
	cluster.Primary(0).PauseForTest(t)
	var group sync.WaitGroup
	for way, l := range lockers {
		group.Go(func() {
			_, err := l.TryAcquire(t.Context(), tag+way, ampleTTL)
			assert.ErrorIs(t, err, redlock.ErrNoQuorum, way)
			_ = l.Close() // it cannot tell whether its rollback will arrive
		})
	}
	group.Wait()
	require.NoError(t, cluster.Primary(0).Resume())
	eventually(t, func() bool { return callsOf(t, admin, "set") >= len(lockers) }, "the server runs the late acquires")
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		keys, err := admin.Keys(t.Context(), tag+"*").Result()
		assert.NoError(c, err)
		assert.Empty(c, keys)
	}, soon, 10*time.Millisecond)
}

// The key moves to the target, whose replica takes over without it. The operator then cancels the move, so the source answers for
// the slot without ever having redirected the rivals.
func TestClusterPausesTheSourceOfACancelledMoveWhoseTargetFailsOver(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster, ctx := redistest.ReplicatedClusterForTest(t), t.Context()
	key := cluster.KeyOn(0, "key")
	source, target, heir := plainClient(t, cluster.Primary(0)), plainClient(t, cluster.Primary(1)), plainClient(t, cluster.Replica(1))
	holder := openCluster(t, cluster)
	take(t, holder, key).Detach()
	require.NoError(t, holder.Close())
	rivals := openEachWay(t, cluster)
	idle := time.After(time.Second) // an acquire trusts what its server has told within the latest 250 ms

	require.NoError(t, heir.ConfigSet(ctx, "masterauth", "wrong").Err())
	require.NoError(t, target.ClientKillByFilter(ctx, "type", "replica").Err())
	require.NoError(t, target.Do(ctx, "cluster", "setslot", wire.Slot(key), "importing", source.ClusterMyID(ctx).Val()).Err())
	require.NoError(t, source.Do(ctx, "cluster", "setslot", wire.Slot(key), "migrating", target.ClusterMyID(ctx).Val()).Err())
	host, port, err := net.SplitHostPort(cluster.Primary(1).Addr())
	require.NoError(t, err)
	require.Equal(t, "OK", source.Migrate(ctx, host, port, key, 0, soon).Val())
	require.NoError(t, heir.Do(ctx, "cluster", "failover", "takeover").Err())
	eventually(t, func() bool { return wire.RoleOf(target.Info(ctx).Val()) == wire.Replica })
	require.NoError(t, source.Do(ctx, "cluster", "setslot", wire.Slot(key), "stable").Err())

	<-idle
	for way, l := range rivals {
		t.Run(way, func(t *testing.T) {
			awaitPause(t, l, key)
			eventually(t, func() bool { return errors.Is(source.Get(ctx, key).Err(), redis.Nil) }, "the attempt is rolled back")
		})
	}
}

// dialing returns clients of a Cluster that connect to the address which divert returns.
func dialing(cluster *redistest.Cluster, divert func(ctx context.Context, addr string) string) newClient {
	return func() redis.UniversalClient {
		options := cluster.Options()
		options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, divert(ctx, addr))
		}
		return redis.NewClusterClient(options)
	}
}

// Connecting to the successor takes all the time that a holder has to confirm its key.
func TestClusterKeepsLocksThroughAPlannedFailoverIfConnectingIsSlow(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.OneShardClusterForTest(t)
	var isSlow atomic.Bool
	node := dialing(cluster, func(ctx context.Context, addr string) string {
		if isSlow.Load() {
			select {
			case <-time.After(guard.Grace):
			case <-ctx.Done():
			}
		}
		return addr
	})
	var holders []*witness
	for _, timeout := range []redlock.Option{usual, usual, usual, patient} {
		l, w := overClients(t, []redis.UniversalClient{node.connect(t)}, timeout), new(witness)
		awaitQuorum(t, func() (err error) {
			w.replicated, err = l.TryAcquire(t.Context(), unused("held"), ampleTTL)
			return err
		})
		holders = append(holders, w)
	}
	isSlow.Store(true)
	watch := startWatch()
	cluster.FailOver(0)
	var group sync.WaitGroup // all renew at once, so each meets the failover before it has connected
	for _, w := range holders {
		group.Go(func() { t.Run("holder", func(t *testing.T) { w.keepsReplicated(t, watch) }) })
	}
	group.Wait()
}

// The other primaries answer the holder all the time, but that says nothing about its key.
func TestClusterEndsAHolderThatWasCutOffWhileItsPrimaryRestarted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	primary := cluster.Primary(0).Addr()
	line := redistest.ProxyForTest(t, primary)
	holder := deployment{dialing(cluster, func(_ context.Context, addr string) string {
		if addr == primary {
			return line.Addr()
		}
		return addr
	})}.open(t)
	held, rival := take(t, holder, cluster.KeyOn(0, "held")), openCluster(t, cluster, redlock.WithRestartGuard(redlock.GuardBrief))
	line.Refuse()
	line.Reset()
	eventually(t, func() bool { return holder.Stats().Nodes[0].PrimariesDown == 1 })
	cluster.Restart(0)
	k, err := rival.Acquire(t.Context(), held.Key(), ampleTTL, redlock.Wait(soon))
	require.NoError(t, err)
	require.NoError(t, k.Release(t.Context())) // so a restore would succeed
	line.Heal()
	eventually(t, func() bool { return errors.Is(held.Err(), redlock.ErrLost) }, "a rival has held the key meanwhile")
}

func TestClusterNamesAFullOrDeadPrimaryInErrorsStatsAndLogs(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tags := []string{tagOn(cluster, 0), tagOn(cluster, 1), tagOn(cluster, 2)}
	var log syncBuffer
	l := openCluster(t, cluster, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	requireNamed := func(i int) {
		t.Helper()
		addr := cluster.Primary(i).Addr()
		eventually(t, func() bool {
			_, err := l.TryAcquire(t.Context(), unused(tags[i]), ampleTTL)
			assert.ErrorIs(t, err, redlock.ErrNoQuorum)
			assert.ErrorContains(t, err, "primary "+addr)
			return l.Stats().Nodes[0].PrimariesDown > 0
		})
		take(t, l, unused(tags[0]))
		node := l.Stats().Nodes[0]
		require.True(t, node.Up, node.Err)
		require.Equal(t, 1, node.PrimariesDown)
		require.Contains(t, node.Primaries, addr)
		eventually(t, func() bool { return strings.Contains(log.String(), "primary="+addr) }, "the log names the primary")
	}

	full := []*redistest.Server{cluster.Primary(1)}
	plainly(t, full, "config", "set", "maxmemory", 1)
	requireNamed(1)
	plainly(t, full, "config", "set", "maxmemory", 0)
	awaitGrant(t, l, tags[1], ampleTTL)
	eventually(t, func() bool { return l.Stats().Nodes[0].PrimariesDown == 0 })
	require.Empty(t, l.Stats().Nodes[0].Primaries)

	require.NoError(t, cluster.Primary(2).Kill())
	requireNamed(2)
}
