package e2e

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// realNodes are redis-server processes and a plain client to look at each.
type realNodes struct {
	t       *testing.T
	servers []*redistest.Server
	clients []*redis.Client
}

func startReal(t *testing.T, n int, args ...string) *realNodes {
	t.Helper()
	r := &realNodes{t: t, servers: redistest.ForTest(t, n, args...)}
	for _, s := range r.servers {
		r.clients = append(r.clients, plainClient(t, s))
	}
	return r
}

func (r *realNodes) open(opts ...redlock.Option) *redlock.Locker {
	r.t.Helper()
	return openURLs(r.t, redistest.URLs(r.servers), opts...)
}

func (r *realNodes) openDefault() *redlock.Locker {
	r.t.Helper()
	var clients []redis.UniversalClient
	for _, s := range r.servers {
		c := redis.NewClient(&redis.Options{Addr: s.Addr()})
		r.t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return overClients(r.t, clients)
}

// keys returns what the nodes store, all together.
func (r *realNodes) keys() (keys []string) {
	for _, c := range r.clients {
		found, err := c.Keys(r.t.Context(), "*").Result()
		require.NoError(r.t, err)
		keys = append(keys, found...)
	}
	return keys
}

// storing returns how many nodes have the token of a lock.
func (r *realNodes) storing(k *redlock.Lock) (nodes int) {
	for _, c := range r.clients {
		if c.Get(r.t.Context(), k.Key()).Val() == k.Token() {
			nodes++
		}
	}
	return nodes
}

// hold returns a lock that all nodes have granted.
func (r *realNodes) hold(l *redlock.Locker, key string, ttl time.Duration, renews bool) *redlock.Lock {
	r.t.Helper()
	var opts []redlock.AcquireOption
	if renews {
		opts = append(opts, redlock.AutoRenew())
	}
	k, err := l.TryAcquire(r.t.Context(), key, ttl, opts...)
	require.NoError(r.t, err)
	eventually(r.t, func() bool { return k.Nodes() == len(r.servers) })
	return k
}

func (r *realNodes) eventuallyEmpty() {
	r.t.Helper()
	eventually(r.t, func() bool { return len(r.keys()) == 0 })
}

func (r *realNodes) pause(t *testing.T, servers ...*redistest.Server) (resume func()) {
	t.Helper()
	for _, s := range servers {
		s.PauseForTest(t)
	}
	return func() {
		for _, s := range servers {
			require.NoError(t, s.Resume())
		}
	}
}

// atOnce does the same to all servers in parallel.
func (r *realNodes) atOnce(do func(*redistest.Server) error) {
	r.t.Helper()
	errs := make([]error, len(r.servers))
	var group sync.WaitGroup
	for i, s := range r.servers {
		group.Go(func() { errs[i] = do(s) })
	}
	group.Wait()
	require.NoError(r.t, errors.Join(errs...))
}

// settled opens lockers on servers, and waits until the first of them gets locks.
func settled(t *testing.T, servers []*redistest.Server, n int, opts ...redlock.Option) (lockers []*redlock.Locker) {
	t.Helper()
	for range n {
		lockers = append(lockers, openURLs(t, redistest.URLs(servers), opts...))
	}
	settle(t, lockers[0])
	return lockers
}

func settle(t *testing.T, l *redlock.Locker) {
	t.Helper()
	eventually(t, func() bool {
		k, err := l.TryAcquire(t.Context(), "settled", 10*time.Second)
		return err == nil && k.Release(t.Context()) == nil
	})
}

// briefClient returns a client for one command, which spends no round trips on introducing itself. The caller closes it.
func briefClient(s *redistest.Server) *redis.Client {
	return redis.NewClient(&redis.Options{
		Addr: s.Addr(), MaxRetries: -1, ContextTimeoutEnabled: true, DisableIdentity: true,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
	})
}

// plainly runs a command on each server, as any client would.
func plainly(t *testing.T, servers []*redistest.Server, args ...any) (replies []any) {
	t.Helper()
	for _, s := range servers {
		c := briefClient(s)
		reply, err := c.Do(t.Context(), args...).Result()
		require.NoError(t, c.Close())
		if err != nil {
			require.ErrorIs(t, err, redis.Nil)
		}
		replies = append(replies, reply)
	}
	return replies
}

func inspected(t *testing.T, l *redlock.Locker, key string) *redlock.State {
	t.Helper()
	s, err := l.Inspect(t.Context(), key)
	require.NoError(t, err)
	return s
}

// everywhere waits until all nodes have a lock, which a won acquire does not.
func everywhere(t *testing.T, k *redlock.Lock, n int) {
	t.Helper()
	eventually(t, func() bool { return k.Nodes() == n })
}
