package redlock_test

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// These tests follow the algorithm at the top of redlock.go. The rest of the API, and its behaviour under
// faults, is tested in internal/test/api.

const ttl = time.Minute

func TestAcquireSendsSetNXPXToAllNodes(t *testing.T) {
	locker, nodes := openOnFiveNodes(t)
	sets := make(chan string, 2*len(nodes))
	beforeSet(nodes, func(args []string) { sets <- strings.Join(args, " ") })

	lock, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.NoError(t, err)
	awaitValue(t, nodes, lock.Token())
	for range nodes {
		require.Equal(t, strings.ToLower("key "+lock.Token()+" NX PX 60000"), strings.ToLower(<-sets))
	}

	_, err = locker.TryAcquire(t.Context(), "key", ttl)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

func TestAcquireNeedsAMajority(t *testing.T) {
	locker, nodes := openOnFiveNodes(t)
	nodes[0].Close()
	nodes[1].Close()
	_, err := locker.TryAcquire(t.Context(), "three of five", ttl)
	require.NoError(t, err)

	nodes[2].Close()
	_, err = locker.TryAcquire(t.Context(), "two of five", ttl)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

func TestValidityIsTTLMinusElapsedTimeMinusDrift(t *testing.T) {
	const drift = ttl*9/100 + 2*time.Millisecond
	locker, nodes := openOnFiveNodes(t)
	firstArrival := sync.OnceValue(time.Now)
	beforeSet(nodes, func([]string) {
		firstArrival()
		time.Sleep(50 * time.Millisecond)
	})

	called := time.Now()
	lock, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.NoError(t, err)
	require.WithinRange(t, lock.Until(), called.Add(ttl-drift), firstArrival().Add(ttl-drift))
	require.LessOrEqual(t, lock.Validity(), ttl-50*time.Millisecond-drift)
}

func TestGrantThatArrivesAfterItsValidityIsRolledBack(t *testing.T) {
	const validity = 20 * time.Millisecond // what the allowance for drift leaves of the TTL
	locker, nodes := openOnFiveNodes(t, redlock.WithDrift(0.01, ttl-ttl*9/100-validity))
	beforeSet(nodes, func([]string) { time.Sleep(2 * validity) })

	_, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.ErrorIs(t, err, redlock.ErrNotAcquired)
	failure, _ := errors.AsType[*redlock.QuorumError](err)
	require.GreaterOrEqual(t, failure.Granted, 3, "a majority has stored the token")
	require.NoError(t, locker.Close()) // waits for the rollback
	awaitValue(t, nodes, "")
}

func TestFailedAcquireIsRolledBack(t *testing.T) {
	locker, nodes := openOnFiveNodes(t)
	store(t, nodes[:3], "rival")
	var asked atomic.Int32
	allAsked := make(chan struct{})
	beforeSet(nodes, func([]string) { // or the refusals might end the attempt before the last two have the token
		if asked.Add(1) == 5 {
			close(allAsked)
		}
		<-allAsked
	})

	_, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, locker.Close()) // waits for the rollback
	awaitValue(t, nodes[:3], "rival")
	awaitValue(t, nodes[3:], "")
}

func TestRenewExtendsOnlyItsOwnToken(t *testing.T) {
	locker, nodes := openOnFiveNodes(t)
	lock, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.NoError(t, err)
	awaitValue(t, nodes, lock.Token())

	until := lock.Until()
	require.NoError(t, lock.Renew(t.Context(), 2*ttl))
	require.True(t, lock.Until().After(until))
	await(t, nodes, func(n *miniredis.Miniredis) bool { return n.TTL("key") == 2*ttl })

	store(t, nodes[:3], "rival")
	require.ErrorIs(t, lock.Renew(t.Context(), 3*ttl), redlock.ErrLost)
	await(t, nodes[:3], func(n *miniredis.Miniredis) bool { return n.TTL("key") == ttl })
}

func TestReleaseDeletesOnlyItsOwnToken(t *testing.T) {
	locker, nodes := openOnFiveNodes(t)
	lock, err := locker.TryAcquire(t.Context(), "key", ttl)
	require.NoError(t, err)
	awaitValue(t, nodes, lock.Token())
	store(t, nodes[:2], "rival")

	require.NoError(t, lock.Release(t.Context()))
	require.NoError(t, locker.Close()) // waits for the nodes beyond the quorum
	awaitValue(t, nodes[:2], "rival")
	awaitValue(t, nodes[2:], "")
}

// openOnFiveNodes returns a Locker that is connected to all its nodes. Their keys never expire, because the clock
// of miniredis stands still.
func openOnFiveNodes(t *testing.T, opts ...redlock.Option) (*redlock.Locker, []*miniredis.Miniredis) {
	var nodes []*miniredis.Miniredis
	var urls []string
	for range 5 {
		node := miniredis.RunT(t)
		nodes = append(nodes, node)
		urls = append(urls, "redis://"+node.Addr())
	}
	locker, err := redlock.Open(urls, append(opts, redlock.WithNodeTimeout(10*time.Second))...)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, locker.Close()) })
	_, err = locker.Inspect(t.Context(), "key")
	require.NoError(t, err)
	return locker, nodes
}

// beforeSet calls f before a node runs a SET.
func beforeSet(nodes []*miniredis.Miniredis, f func(args []string)) {
	for _, n := range nodes {
		n.Server().SetPreHook(func(_ *server.Peer, command string, args ...string) bool {
			if command == "SET" {
				f(args)
			}
			return false
		})
	}
}

// store gives the key to another client on these nodes.
func store(t *testing.T, nodes []*miniredis.Miniredis, token string) {
	for _, n := range nodes {
		require.NoError(t, n.Set("key", token))
		n.SetTTL("key", ttl)
	}
}

// awaitValue waits until the key has this token on all these nodes; "" stands for no key.
func awaitValue(t *testing.T, nodes []*miniredis.Miniredis, token string) {
	t.Helper()
	await(t, nodes, func(n *miniredis.Miniredis) bool {
		value, _ := n.Get("key")
		return value == token
	})
}

// await waits until all these nodes are ready. A call returns at the quorum, so the last ones may be behind.
func await(t *testing.T, nodes []*miniredis.Miniredis, ready func(*miniredis.Miniredis) bool) {
	t.Helper()
	behind := func(n *miniredis.Miniredis) bool { return !ready(n) }
	require.Eventually(t, func() bool { return !slices.ContainsFunc(nodes, behind) }, 30*time.Second, time.Millisecond)
}
