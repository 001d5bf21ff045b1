package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The history of readers and writers under faults is checked in ../promises, because it includes the latest release.

func TestReaderThatIsCutOffIsGoneAfterItsOwnTTLWhileAnotherRenews(t *testing.T) {
	t.Parallel()
	const ttl = 4 * time.Second
	r := startReal(t, 5)
	var networks []*redistest.Proxy
	var urls []string
	for _, s := range r.servers {
		network := redistest.ProxyForTest(t, s.Addr())
		networks, urls = append(networks, network), append(urls, network.URL())
	}
	l := r.open()
	alive := take(t, l, "orders", redlock.Shared())
	gone, err := openURLs(t, urls).Acquire(t.Context(), "orders", ttl,
		redlock.Shared(), redlock.AutoRenew(), redlock.Wait(soon))
	require.NoError(t, err)
	for _, network := range networks {
		network.Refuse()
		network.Reset()
	}

	require.NoError(t, alive.Renew(t.Context(), ampleTTL)) // follows the last commands of the other reader
	for end := time.Now().Add(ttl); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		require.NoError(t, alive.Renew(t.Context(), ampleTTL))
		listed := slices.Contains(readersOf(t, l, "orders"), gone.Token())
		require.True(t, listed || gone.Err() != nil, "the nodes have dropped a reader that is still valid")
	}
	require.ErrorIs(t, gone.Err(), redlock.ErrLost)
	require.Equal(t, []string{alive.Token()}, readersOf(t, l, "orders"))
	requireHeld(t, l, "orders")
	require.NoError(t, alive.Release(t.Context()))
	r.eventuallyEmpty()
	take(t, l, "orders")
}

func TestRealServersThatAreFullRenewAndReleaseReaders(t *testing.T) {
	t.Parallel()
	r := startReal(t, 5)
	l := r.open()
	first, last := take(t, l, "orders", redlock.Shared()), take(t, l, "orders", redlock.Shared())
	plainly(t, r.servers, "config", "set", "maxmemory", "1")
	require.ErrorContains(t, r.clients[0].Set(t.Context(), "other", "", 0).Err(), "OOM")

	require.NoError(t, first.Renew(t.Context(), 3*ampleTTL))
	require.Greater(t, inspected(t, l, "orders").TTL, 2*ampleTTL)
	require.NoError(t, first.Release(t.Context()))
	require.Equal(t, []string{last.Token()}, readersOf(t, l, "orders"))
	require.NoError(t, last.Release(t.Context()))
	r.eventuallyEmpty()
}

// readersOf returns the tokens of the readers of a key.
func readersOf(t *testing.T, l *redlock.Locker, key string) (tokens []string) {
	t.Helper()
	for _, reader := range inspected(t, l, key).Readers {
		tokens = append(tokens, reader.Token)
	}
	return tokens
}

func sharesAmongReaders(t *testing.T, a, b *redlock.Locker, key string) {
	first, last := take(t, a, key, redlock.Shared()), take(t, b, key, redlock.Shared())
	require.ElementsMatch(t, []string{first.Token(), last.Token()}, readersOf(t, a, key))
	for _, k := range []*redlock.Lock{first, last} {
		requireHeld(t, b, key)
		require.NoError(t, k.Renew(t.Context(), ampleTTL))
		require.NoError(t, k.Release(t.Context()))
	}
	take(t, b, key)
	requireHeld(t, a, key, redlock.Shared())
}

// givesReadersAndWritersTurns lets two readers, a writer and another reader wait behind k, and then releases it.
func givesReadersAndWritersTurns(t *testing.T, d deployment, servers []*redistest.Server, k *redlock.Lock) {
	admins := newMeter(t, servers)
	eventually(t, func() bool { return listeners(t.Context(), admins) == 0 }, "no Locker listens")
	shared := redlock.Shared()
	wait := func(opts ...redlock.AcquireOption) *waiter { return startWaiter(t, d.open, admins, k.Key(), opts...) }
	requireTurns(t, k, []*waiter{wait(shared), wait(shared)}, []*waiter{wait()}, []*waiter{wait(shared)})
}
