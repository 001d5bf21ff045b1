package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// deaf is a client in a wrapper, for instance of a metrics library, that keeps hooks to itself.
type deaf struct{ redis.UniversalClient }

func (deaf) AddHook(redis.Hook) {}

// clientKinds are the kinds of clients that New takes, with what their servers need.
var clientKinds = []struct {
	name    string
	cluster bool
	make    func(addr string) redis.UniversalClient
}{
	{"Client", false, func(addr string) redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) }},
	{"Client in use", false, func(addr string) redis.UniversalClient {
		c := redis.NewClient(&redis.Options{Addr: addr, MinIdleConns: 3})
		_ = c.Ping(context.Background()).Err()
		return c
	}},
	{"clone by WithTimeout", false, func(addr string) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: addr}).WithTimeout(time.Second)
	}},
	{"wrapper", false, func(addr string) redis.UniversalClient {
		return deaf{redis.NewClient(&redis.Options{Addr: addr})}
	}},
	{"Ring", false, func(addr string) redis.UniversalClient {
		return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}})
	}},
	{"ClusterClient", true, func(addr string) redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{addr}})
	}},
}

func startFor(t *testing.T, n int, cluster bool) []*redistest.Server {
	t.Helper()
	if !cluster {
		return redistest.ForTest(t, n)
	}
	servers := redistest.ForTest(t, n, "--cluster-enabled", "yes")
	for _, s := range servers {
		require.NoError(t, plainClient(t, s).ClusterAddSlotsRange(t.Context(), 0, 16383).Err())
	}
	awaitClusters(t, servers)
	return servers
}

// awaitClusters waits until servers in cluster mode accept writes, which is two seconds after their start at least.
func awaitClusters(t *testing.T, servers []*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		c := plainClient(t, s)
		require.Eventually(t, func() bool {
			return strings.HasPrefix(c.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
		}, soon, 50*time.Millisecond)
	}
}

// Two of three nodes restart empty while a lock is held. A locker that was open all the time must not count
// their votes, whatever the kind of its clients.
func TestRealServersThatRestartAreNoticedThroughEveryKindOfClient(t *testing.T) {
	t.Parallel()
	for _, kind := range clientKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			servers := startFor(t, 3, kind.cluster)
			open := func() *redlock.Locker {
				var clients []redis.UniversalClient
				for _, s := range servers {
					c := kind.make(s.Addr())
					t.Cleanup(func() { _ = c.Close() })
					clients = append(clients, c)
				}
				return overClients(t, clients)
			}
			const ttl = 2 * time.Minute
			r, holder, other := &realNodes{t: t, servers: servers}, open(), open()
			// A grant needs only two nodes. To a locker that has not met the third, that one is new, not restarted.
			require.NoError(t, r.hold(other, "warm", ttl, false).Release(t.Context()))
			r.hold(holder, "orders", ttl, false)
			require.NoError(t, holder.Close()) // it restores nothing, so only the guard protects its lock
			for _, s := range servers[1:] {
				// The keys go and the slots stay: a ClusterClient would remember an empty map of slots for long.
				require.NoError(t, errors.Join(s.Kill(), s.Restart()))
			}
			for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
				_, err := other.TryAcquire(t.Context(), "orders", ttl)
				require.ErrorIs(t, err, redlock.ErrNotAcquired)
				if strings.Count(err.Error(), "vote withheld") == 2 {
					break
				}
				require.Less(t, time.Since(begin), soon, err)
			}
			for i, restarts := range []int{0, 1, 1} {
				require.Equal(t, restarts, other.Stats().Nodes[i].Restarts, "node %d", i)
			}
		})
	}
}

// A waiter has listened for wake-ups: its subscription ends at once, too.
func TestRealServersCloseIsQuickAndNamesNoNodeWithEveryKindOfClient(t *testing.T) {
	t.Parallel()
	for _, kind := range clientKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			servers := startFor(t, 1, kind.cluster)
			c := kind.make(servers[0].Addr())
			t.Cleanup(func() { _ = c.Close() })
			l := overClients(t, []redis.UniversalClient{c})
			require.NoError(t, plainClient(t, servers[0]).Set(t.Context(), "orders", "somebody", 300*time.Millisecond).Err())
			k, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(soon))
			require.NoError(t, err)
			require.NoError(t, k.Release(t.Context()))
			watch := startWatch()
			require.NoError(t, l.Close())
			require.Less(t, watch.took(), time.Second, "much less than a node timeout")
		})
	}
}

// A new deployment refuses no first call, whatever its age and the TTL.
func TestRealServersThatWereStartedTogetherServeTheFirstCall(t *testing.T) {
	t.Parallel()
	ages, every := 10*time.Second, 70*time.Millisecond
	ttls := []time.Duration{
		100 * time.Millisecond, 300 * time.Millisecond, time.Second, 2 * time.Second, 5 * time.Second, 10 * time.Second, time.Minute,
	}
	if !isQuiet() {
		// A round gets a quarter of its TTL, so short ones need a quiet machine, or the virtual time of package api.
		ages, every, ttls = 3*time.Second, 140*time.Millisecond, []time.Duration{8 * time.Second, time.Minute}
	}
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			t.Parallel()
			urls := redistest.URLs(redistest.FreshForTest(t, n))
			var calls sync.WaitGroup
			for i, begin := 0, time.Now(); time.Since(begin) < ages; i++ {
				age, ttl := time.Since(begin), ttls[i%len(ttls)]
				calls.Go(func() {
					watch := startWatch()
					assert.NoError(t, asNewProcess(t.Context(), urls, fmt.Sprint("key", i), ttl), "%v old, ttl %v", age, ttl)
					assert.Less(t, watch.took(), 3*time.Second)
				})
				time.Sleep(every)
			}
			calls.Wait()
		})
	}
}
