package e2e

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// While a slot moves, its source refuses every command for a key that it lacks, even inside a script. Its target
// refuses only those with several keys, so there a key that has not arrived yet looks missing.

// slotMoving is a part of every error that a moving slot causes.
const slotMoving = "the cluster is moving the slot"

// slotMove is the move of one key's slot from primary 0 to primary 1.
type slotMove struct {
	deployment
	t       *testing.T
	cluster *redistest.Cluster
	key     string
}

func newSlotMove(t *testing.T, cluster *redistest.Cluster) slotMove {
	return slotMove{deployment{clusterClients(cluster)["ClusterClient"]}, t, cluster, tagOn(cluster, 0) + "key"}
}

// run moves the slot, and calls meanwhile when only the keys in moved are at the target.
func (m slotMove) run(moved []string, meanwhile func()) {
	source, target := m.cluster.Servers()[0], m.cluster.Servers()[1]
	host, port, err := net.SplitHostPort(target.Addr())
	require.NoError(m.t, err)
	m.cluster.MoveSlot(m.key, 1, func(step string) {
		if step != "migrating" {
			return
		}
		for _, key := range moved {
			reply, err := plainClient(m.t, source).Migrate(m.t.Context(), host, port, key, 0, soon).Result()
			require.NoError(m.t, err)
			require.Equal(m.t, "OK", reply, key)
		}
		meanwhile()
	})
}

func TestClusterRenewsAndReleasesReadersWhileTheirSlotMoves(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, place := range []string{"source", "target"} {
		t.Log("at the", place) // the rig fails the test that started it, so these cannot be subtests
		m := newSlotMove(t, cluster)
		readers, writer := m.open(t), m.open(t)
		held := []*redlock.Lock{take(t, readers, m.key, redlock.Shared()), take(t, readers, m.key, redlock.Shared())}
		var moved []string
		if place == "target" {
			moved = []string{m.key, wire.ReadersName(m.key)}
		}
		m.run(moved, func() {
			for _, k := range append(held, take(t, readers, m.key, redlock.Shared())) {
				requireHeld(t, writer, m.key)
				require.NoError(t, k.Renew(t.Context(), ampleTTL))
				require.NoError(t, k.Release(t.Context()))
			}
			take(t, writer, m.key)
		})
		requireHeld(t, readers, m.key, redlock.Shared())
	}
}

func TestClusterHandsAKeyFromItsLastReaderToAWriterWhileItsSlotMoves(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, redistest.ClusterForTest(t))
	admins := newMeter(t, m.cluster.Servers())
	reader := take(t, m.open(t), m.key, redlock.Shared())
	first := startWaiter(t, m.open, admins, m.key)
	m.run(nil, func() {
		require.NoError(t, reader.Release(t.Context()))
		awaitWakeUp(t, first.isGranted)
	})
}

func TestClusterKeepsWritersOutWhileAKeyAndItsReadersAreOnDifferentPrimaries(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, ahead := range []func(string) string{wire.ReadersName, wire.KeyOf} {
		m := newSlotMove(t, cluster)
		t.Log("at the target:", ahead(m.key))
		readers, writer := m.open(t), m.open(t)
		leaves, stays := take(t, readers, m.key, redlock.Shared()), take(t, readers, m.key, redlock.Shared())
		m.run([]string{ahead(m.key)}, func() {
			require.ErrorContains(t, inspected(t, writer, m.key).Nodes[0].Err, slotMoving)
			require.ErrorContains(t, stays.Renew(t.Context(), ampleTTL), slotMoving)
			require.ErrorContains(t, leaves.Release(t.Context()), slotMoving)
			requireHeld(t, writer, m.key)
		})
		eventually(t, func() bool { return len(readersOf(t, writer, m.key)) == 1 }, "the release is sent again")
		requireHeld(t, writer, m.key)
		require.NoError(t, stays.Release(t.Context()))
		take(t, writer, m.key)
	}
}

// MIGRATE refuses a key that the target has too, which stops a resharding.
func TestClusterGetsNoSecondWaitingListWhileItsSlotMoves(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, redistest.ClusterForTest(t))
	admins := newMeter(t, m.cluster.Servers())
	holder, late := take(t, m.open(t), m.key), m.open(t)
	first := startWaiter(t, m.open, admins, m.key)
	m.run([]string{m.key}, func() {
		ctx, group := callers(t)
		group.Go(func() {
			if k, err := late.Acquire(ctx, m.key, ampleTTL, redlock.WaitForever()); err == nil {
				_ = k.Release(ctx) // it may overtake the first waiter on a busy machine
			}
		})
		eventually(t, func() bool { // the first attempt is a SET, and only the gate's script calls PTTL
			return admins[1].InfoMap(ctx, "commandstats").Item("Commandstats", "cmdstat_pttl") != ""
		}, "the second waiter has asked the target")
	})
	require.NoError(t, holder.Release(t.Context()))
	awaitWakeUp(t, first.isGranted)
}

func TestClusterRefusesFreeLocksWithSideKeysUntilTheirSlotHasMoved(t *testing.T) {
	t.Parallel()
	m := newSlotMove(t, redistest.ClusterForTest(t))
	l, fenced := m.open(t), m.open(t, redlock.WithFencing())
	before := take(t, fenced, m.key)
	require.NoError(t, before.Release(t.Context()))
	m.run(nil, func() {
		_, err := fenced.TryAcquire(t.Context(), m.key, ampleTTL)
		require.ErrorContains(t, err, slotMoving)
		_, err = l.TryAcquire(t.Context(), m.key, ampleTTL, redlock.Shared())
		require.ErrorContains(t, err, slotMoving)
		_, err = l.TryAcquire(t.Context(), m.key, ampleTTL, redlock.Permits(2))
		require.ErrorContains(t, err, slotMoving)
		_, err = l.TryAcquireAll(t.Context(), []string{m.key, m.key + "2"}, ampleTTL)
		require.ErrorContains(t, err, slotMoving)
	})
	require.Greater(t, take(t, fenced, m.key).Fence(), before.Fence())
}

func TestClusterKeepsAndGrantsLocksWhileTheirSlotMoves(t *testing.T) {
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	for name, node := range quickly(clusterClients(cluster), "ClusterClient") {
		// The rig fails the test that started it, so the kinds cannot be subtests.
		t.Log("through", name)
		d, tag := deployment{node}, tagOn(cluster, 0)
		holder, other, fenced := d.open(t), d.open(t), d.open(t, redlock.WithFencing())
		held := []*redlock.Lock{take(t, holder, tag+"first"), take(t, holder, tag+"second")}
		before := take(t, fenced, tag+"fenced")
		permit := take(t, holder, tag+"permits", redlock.Permits(2))
		staysAvailable := func(step string) {
			t.Log("after the step:", step)
			for _, k := range held {
				requireHeld(t, other, k.Key())
				require.NoError(t, k.Renew(t.Context(), ampleTTL))
			}
			free := take(t, other, unused(tag))
			requireHeld(t, holder, free.Key())
			require.NoError(t, free.Release(t.Context()))
		}
		cluster.MoveSlot(tag, 1, staysAvailable)
		staysAvailable("all servers know the owner")

		require.NoError(t, before.Release(t.Context()))
		require.Greater(t, take(t, fenced, before.Key()).Fence(), before.Fence())
		require.NotEqual(t, permit.Permit(), take(t, other, permit.Key(), redlock.Permits(2)).Permit())
		requireHeld(t, other, permit.Key(), redlock.Permits(2))
		for _, k := range held {
			require.NoError(t, k.Release(t.Context()))
			take(t, other, k.Key())
		}
	}
}

func TestClusterKeepsALockWhileItsSlotMovesToANewPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag := tagOn(cluster, 0)
	var held []*redlock.Lock
	for _, kind := range clusterKinds {
		held = append(held, take(t, deployment{clusterClients(cluster)[kind]}.open(t), unused(tag)))
	}
	cluster.MoveSlotToNewPrimary(tag, func(step string) {
		if strings.HasPrefix(step, "moved") { // the new primary has no slot yet, so no discovery of the topology finds it
			for _, k := range held {
				require.NoError(t, k.Renew(t.Context(), ampleTTL), step)
			}
		}
	})
	for _, k := range held {
		awaitQuorum(t, func() error { return k.Renew(t.Context(), ampleTTL) })
	}
}

func TestClusterFailsOnlyTheVotesInTheFirstSlotOfANewPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	tag, elsewhere := tagOn(cluster, 0), tagOn(cluster, 1)
	// Every 30 s, a Locker discovers the Cluster again, and then takes one more such vote for a failover.
	rediscovery := time.Now().Add(30 * time.Second)
	var seemingFailovers atomic.Int32
	trace := redlock.WithTrace(&redlock.Trace{NodeDone: func(b redlock.NodeInfo) {
		isChange := b.Err != nil && strings.Contains(b.Err.Error(), "the primaries of the cluster have changed")
		if isChange && time.Now().Before(rediscovery) {
			seemingFailovers.Add(1)
		}
	}})
	lockers := []*redlock.Locker{
		openCluster(t, cluster, trace), deployment{clusterClients(cluster)["wrapper"]}.open(t, trace),
		deployment{relayedCluster(cluster, "ClusterClient", redistest.RelayForTest(t, forbidsInfoInScripts))}.open(t, trace),
	}
	tryBoth := func() {
		for _, l := range lockers {
			_, err := l.TryAcquire(t.Context(), unused(tag), ampleTTL)
			require.ErrorContains(t, err, slotMoving)
			take(t, l, unused(elsewhere))
		}
	}
	cluster.MoveSlotToNewPrimary(tag, func(step string) {
		if step != "migrating" {
			return
		}
		tryBoth() // the first such vote looks like a failover
		seemingFailovers.Store(0)
		for range 10 {
			tryBoth()
		}
		require.Zero(t, seemingFailovers.Load())
		target := plainClient(t, cluster.Primary(redistest.Primaries))
		eventually(t, func() bool { return target.DBSize(t.Context()).Val() == 0 }, "the attempts are rolled back")
	})
	for _, l := range lockers {
		awaitPause(t, l, unused(tag))
	}
}
