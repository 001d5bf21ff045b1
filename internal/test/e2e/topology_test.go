package e2e

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The files topology*_test.go have what the tests of Sentinel sets and of Clusters share. This one is about healthy
// nodes.

// newClient makes another client of one node.
type newClient func() redis.UniversalClient

// connect returns a client that is closed when the test ends.
func (n newClient) connect(t *testing.T) redis.UniversalClient {
	c := n()
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func plainNode(s *redistest.Server) newClient {
	return func() redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: s.Addr()}) }
}

// quickly returns only the entries with these names, unless the long tests are wanted.
func quickly[V any](all map[string]V, names ...string) map[string]V {
	some := maps.Clone(all)
	maps.DeleteFunc(some, func(name string, _ V) bool { return !slices.Contains(names, name) })
	return long.Size(some, all)
}

// deployment is the nodes of a Locker.
type deployment []newClient

// open returns a patient Locker with clients of its own, which has had a vote from every node.
func (d deployment) open(t *testing.T, opts ...redlock.Option) *redlock.Locker {
	t.Helper()
	var clients []redis.UniversalClient
	for _, node := range d {
		clients = append(clients, node.connect(t))
	}
	l := overClients(t, clients, opts...)
	require.NoError(t, take(t, l, unused("opened")).Release(t.Context()))
	return l
}

var usedKeys atomic.Int64

// unused returns a key that no other call returns.
func unused(stem string) string { return fmt.Sprint(stem, "-", usedKeys.Add(1)) }

// take locks a free key for the rest of the test, and waits until all nodes have it.
func take(t *testing.T, l *redlock.Locker, key string, opts ...redlock.AcquireOption) *redlock.Lock {
	t.Helper()
	k, err := l.TryAcquire(t.Context(), key, ampleTTL, opts...)
	require.NoError(t, err)
	everywhere(t, k, len(l.Stats().Nodes))
	return k
}

func requireHeld(t *testing.T, l *redlock.Locker, key string, opts ...redlock.AcquireOption) {
	t.Helper()
	_, err := l.TryAcquire(t.Context(), key, ampleTTL, opts...)
	require.ErrorIs(t, err, redlock.ErrHeld, key)
}

// keyShapes are formats of keys. Braces decide on the slot of a key, and the names that the library derives from a
// key must have the same slot.
var keyShapes = long.Size([]string{"%s", "a}%s", "{tag}%s"}, []string{"%s", "a}%s", "}%s", "{}%s", "%s{", "{tag}%s"})

// offersEverything tries all kinds of locks with all shapes of keys. servers are all that store keys for d.
func offersEverything(t *testing.T, d deployment, servers []*redistest.Server) {
	a, b := d.open(t), d.open(t)
	fencedA, fencedB := d.open(t, redlock.WithFencing()), d.open(t, redlock.WithFencing())
	require.NoError(t, a.Ping(t.Context()))
	for _, shape := range keyShapes {
		key := func() string { return fmt.Sprintf(shape, unused("x")) }
		t.Run(fmt.Sprintf(shape, "x"), func(t *testing.T) {
			t.Run("plain", func(t *testing.T) { excludesRenewsAndReleases(t, a, b, key()) })
			t.Run("fences", func(t *testing.T) { givesGrowingFences(t, fencedA, fencedB, key()) })
			t.Run("permits", func(t *testing.T) { givesEachPermitOnce(t, a, b, key()) })
			t.Run("fenced permits", func(t *testing.T) { givesEachPermitOnce(t, fencedA, fencedB, key()) })
			t.Run("MinHold", func(t *testing.T) { keepsTheKeyForMinHold(t, a, b, key()) })
			t.Run("readers", func(t *testing.T) { sharesAmongReaders(t, a, b, key()) })
		})
	}
	for _, shape := range long.Size([]string{"a}%s"}, []string{"%s", "a}%s", "{tag}%s"}) { // each needs new Lockers
		t.Run("waiters for "+fmt.Sprintf(shape, "x"), func(t *testing.T) {
			wakesWaitersInOrder(t, d, servers, take(t, a, fmt.Sprintf(shape, unused("x"))))
		})
		t.Run("readers and a writer of "+fmt.Sprintf(shape, "x"), func(t *testing.T) {
			givesReadersAndWritersTurns(t, d, servers, take(t, a, fmt.Sprintf(shape, unused("x"))))
		})
	}
	t.Run("several keys", func(t *testing.T) { locksKeysOfOneTagTogether(t, a, b) })
	t.Run("several fenced keys", func(t *testing.T) { locksKeysOfOneTagTogether(t, fencedA, fencedB) })
}

func excludesRenewsAndReleases(t *testing.T, a, b *redlock.Locker, key string) {
	k := take(t, a, key)
	requireHeld(t, b, key)
	require.NoError(t, k.Renew(t.Context(), 2*ampleTTL))
	state := inspected(t, b, key)
	require.Equal(t, k.Token(), state.Token, key)
	require.Greater(t, state.TTL, ampleTTL, key)
	require.NoError(t, k.Release(t.Context()))
	require.False(t, inspected(t, b, key).Held, key)
	_, err := b.TryAcquire(t.Context(), key, ampleTTL)
	require.NoError(t, err)
}

func givesGrowingFences(t *testing.T, a, b *redlock.Locker, key string) {
	var last int64
	for _, l := range []*redlock.Locker{a, b, a} {
		k, err := l.TryAcquire(t.Context(), key, ampleTTL)
		require.NoError(t, err)
		require.Greater(t, k.Fence(), last, key)
		last = k.Fence()
		require.Equal(t, last, inspected(t, l, key).Fence, key)
		require.NoError(t, k.Release(t.Context()))
	}
}

func givesEachPermitOnce(t *testing.T, a, b *redlock.Locker, key string) {
	three := redlock.Permits(3)
	locks := []*redlock.Lock{take(t, a, key, three), take(t, b, key, three), take(t, a, key, three)}
	requireHeld(t, b, key, three)
	states, err := b.InspectPermits(t.Context(), key, len(locks))
	require.NoError(t, err)
	for _, k := range locks {
		require.Equal(t, k.Token(), states[k.Permit()].Token, key)
		require.NoError(t, k.Renew(t.Context(), ampleTTL))
		require.NoError(t, k.Release(t.Context()))
	}
}

func keepsTheKeyForMinHold(t *testing.T, a, b *redlock.Locker, key string) {
	require.NoError(t, take(t, a, key, redlock.MinHold(ampleTTL)).Release(t.Context()))
	requireHeld(t, b, key)
}

func locksKeysOfOneTagTogether(t *testing.T, a, b *redlock.Locker) {
	tag := "{" + unused("account") + "}"
	keys := []string{tag + "debit", tag + "credit", "log" + tag}
	k, err := a.TryAcquireAll(t.Context(), keys, ampleTTL)
	require.NoError(t, err)
	everywhere(t, k, len(a.Stats().Nodes))
	for _, key := range keys {
		requireHeld(t, b, key)
	}
	require.NoError(t, k.Renew(t.Context(), ampleTTL))
	require.NoError(t, k.Release(t.Context()))
	_, err = b.TryAcquireAll(t.Context(), keys, ampleTTL)
	require.NoError(t, err)
}

// wakesWaitersInOrder lets new Lockers wait behind k, and then releases it.
func wakesWaitersInOrder(t *testing.T, d deployment, servers []*redistest.Server, k *redlock.Lock) {
	admins := newMeter(t, servers)
	eventually(t, func() bool { return listeners(t.Context(), admins) == 0 }, "no Locker listens")
	var turns [][]*waiter
	for range 3 {
		turns = append(turns, []*waiter{startWaiter(t, d.open, admins, k.Key())})
	}
	requireTurns(t, k, turns...)
}

// offersEverythingThrough tries each kind of client of one node: alone, and beside one plain server, so that a quorum
// still needs its vote.
func offersEverythingThrough(t *testing.T, kinds map[string]newClient, servers []*redistest.Server) {
	plain := redistest.ForTest(t, 1)[0]
	for name, node := range kinds {
		t.Run(name+" alone", func(t *testing.T) { offersEverything(t, deployment{node}, servers) })
		t.Run(name+" beside a server", func(t *testing.T) {
			long.Test(t)
			offersEverything(t, deployment{node, plainNode(plain)}, append(servers, plain))
		})
	}
}
