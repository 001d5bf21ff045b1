package api

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// onEachTransport runs a test for each way to reach one node.
func onEachTransport(t *testing.T, test func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker)) {
	for name, open := range map[string]func(*world.World) *redlock.Locker{
		"socket":         func(w *world.World) *redlock.Locker { return openGiven(w, false, func(*redis.Options) {}) },
		"wrapped client": func(w *world.World) *redlock.Locker { return openGiven(w, true, func(*redis.Options) {}) },
		"Cluster": func(w *world.World) *redlock.Locker {
			return openShards(w, w.Nodes[:1], func(c net.Conn) net.Conn { return c })
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				test(t, w, w.Nodes[0], func() *redlock.Locker { return open(w) })
			})
		})
	}
}

func TestAGrantDoesNotCountIfABurstHasFilledTheServerSinceItsLastAnswer(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
		m, l := mayEvict(f, "volatile-lru", 500), open()
		w.Hold(l, "stock", time.Minute)
		m.used.Store(1000)
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "nearly full")
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

func TestARunningLockerNoticesThatEvictionIsTurnedOn(t *testing.T) {
	onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
		mayEvict(f, "noeviction", 950)
		l := open()
		w.Hold(l, "stock", time.Minute)
		mayEvict(f, "allkeys-lru", 950)
		time.Sleep(11 * time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "nearly full")
	})
}

func TestOnlyAServerThatMayEvictIsAskedForItsMemoryEverySecond(t *testing.T) {
	for policy, want := range map[string]int{"noeviction": 3, "volatile-lru": 30} {
		onEachTransport(t, func(t *testing.T, w *world.World, f *world.Node, open func() *redlock.Locker) {
			m, l := mayEvict(f, policy, 500), open()
			for range 300 {
				require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
				time.Sleep(100 * time.Millisecond)
			}
			if seam.LayersOf(l).Nodes.Node(0).IsCluster() { // a member asks ahead of its acquires anyway, here ahead of every third
				require.InEpsilon(t, 100, int(m.asked.Load()), 0.1, policy)
			} else {
				require.InEpsilon(t, want, int(m.asked.Load()), 0.34, policy)
			}
		})
	}
}

func TestAFullCacheVotesOnlyUnderGuardBriefAndOnlyIfItEvictsItsOldestKeys(t *testing.T) {
	for policy, isLRU := range map[string]bool{"allkeys-lru": true, "volatile-lrm": true, "allkeys-lfu": false, "volatile-ttl": false} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			mayEvict(w.Nodes[0], policy, 1000)
			_, err := w.Open().TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum, policy)
			require.Equal(t, isLRU, strings.Contains(err.Error(), "GuardBrief for locks that only save work"), err)
			_, err = w.Open(redlock.WithRestartGuard(redlock.GuardBrief)).TryAcquire(t.Context(), "orders", time.Minute)
			require.Equal(t, isLRU, err == nil, "%s: %v", policy, err)
		})
	}
}

func TestANodeThatIsAboutToEvictIsNotAGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.NoError(t, l.Ping(t.Context()))
		usual := w.GateOf(l, "orders")
		m := mayEvict(usual, "volatile-lru", 1000)
		time.Sleep(11 * time.Second)
		require.NotSame(t, usual, w.GateOf(l, "orders"))
		m.used.Store(100)
		time.Sleep(11 * time.Second)
		require.Same(t, usual, w.GateOf(l, "orders"))
	})
}

// Under GuardBrief, the holder keeps the full node as its gate, so its release wakes no waiter at the next gate.
func TestAWaiterThatHasLeftAFullGateSoonFindsAKeyThatWasReleasedThere(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder := w.Open(redlock.WithRestartGuard(redlock.GuardBrief))
		require.NoError(t, holder.Ping(t.Context()))
		mayEvict(w.GateOf(holder, "orders"), "volatile-lru", 1000)
		require.Less(t, passKey(w, holder, w.Open()), 500*time.Millisecond)
	})
}
