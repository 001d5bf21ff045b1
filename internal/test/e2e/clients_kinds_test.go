package e2e

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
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

// A waiter has listened for wake-ups. Close would name the node if that subscription did not end.
func TestRealServersCloseNamesNoNodeWithEveryKindOfClient(t *testing.T) {
	t.Parallel()
	for _, kind := range clientKinds {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			servers := startFor(t, 1, kind.cluster)
			c := kind.make(servers[0].Addr())
			t.Cleanup(func() { _ = c.Close() })
			l := overClients(t, []redis.UniversalClient{c})
			admin, done := plainClient(t, servers[0]), make(chan error, 1)
			require.NoError(t, admin.Set(t.Context(), "orders", "somebody", ampleTTL).Err())
			go func() {
				k, err := l.Acquire(t.Context(), "orders", ampleTTL, redlock.Wait(2*soon))
				if err == nil {
					err = k.Release(t.Context())
				}
				done <- err
			}()
			eventually(t, func() bool { return len(admin.PubSubChannels(t.Context(), "*").Val()) > 0 })
			require.NoError(t, admin.Del(t.Context(), "orders").Err())
			require.NoError(t, <-done)
			require.NoError(t, l.Close())
		})
	}
}
