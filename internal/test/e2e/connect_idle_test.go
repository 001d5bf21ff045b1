package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// idleKinds are the ways to reach nodes whose connections die while they are idle. In the pools of clients that
// are given to New several lie idle.
var idleKinds = []struct {
	name    string
	cluster bool
	opaque  bool                                    // its pool is not seen by redlock
	make    func(addr string) redis.UniversalClient // nil: Open
}{
	{"Open", false, false, nil},
	{"Client", false, false, func(addr string) redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr}) }},
	{"Client with one full pool", false, false, func(addr string) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: addr, PoolSize: 4, PipelinePoolSize: -1})
	}},
	{"Client that takes turns", false, false, func(addr string) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: addr, PoolFIFO: true, PipelinePoolSize: -1})
	}},
	{"clone by WithTimeout", false, true, func(addr string) redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: addr}).WithTimeout(time.Second)
	}},
	{"wrapper", false, true, func(addr string) redis.UniversalClient {
		return deaf{redis.NewClient(&redis.Options{Addr: addr})}
	}},
	{"Ring", false, true, func(addr string) redis.UniversalClient {
		return redis.NewRing(&redis.RingOptions{Addrs: map[string]string{"a": addr}})
	}},
	{"ClusterClient", true, true, func(addr string) redis.UniversalClient {
		return redis.NewClusterClient(&redis.ClusterOptions{
			Addrs: []string{addr},
			Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) { // the server tells its own address
				return new(net.Dialer).DialContext(ctx, network, addr)
			},
		})
	}},
}

// waysToDie are what happens to connections that are idle.
var waysToDie = map[string]func(*redistest.Proxy){
	"reset":             (*redistest.Proxy).Reset,
	"reset when in use": (*redistest.Proxy).Disown,
	"forgotten":         (*redistest.Proxy).Forget,
}

// idler is a locker whose connections die before each call.
type idler struct {
	*redlock.Locker
	clients []redis.UniversalClient
	lock    *redlock.Lock
}

// warm leaves several connections idle in every pool.
func (i *idler) warm(ctx context.Context) {
	var calls sync.WaitGroup
	for _, c := range i.clients {
		for range 4 {
			calls.Go(func() { _ = c.Ping(ctx).Err() })
			calls.Go(func() {
				_, _ = c.Pipelined(ctx, func(p redis.Pipeliner) error { return p.Ping(ctx).Err() })
			})
		}
	}
	calls.Wait()
}

const (
	idleTTL     = 2 * time.Minute
	idleTimeout = 8 * time.Second // ten round trips, even if one takes most of a second on a busy machine
)

// idleCalls are the calls that meet dead connections, on a lock that is held but for acquire.
var idleCalls = map[string]func(ctx context.Context, i *idler, key string) error{
	"acquire": func(ctx context.Context, i *idler, key string) (err error) {
		_, err = i.TryAcquire(ctx, key+"-free", idleTTL)
		return err
	},
	"renew": func(ctx context.Context, i *idler, _ string) error { return i.lock.Renew(ctx, idleTTL) },
	"release": func(ctx context.Context, i *idler, _ string) error {
		err := i.lock.Release(ctx)
		if errors.Is(err, redlock.ErrReleased) { // the second call, after one that could not be sure
			return nil
		}
		return err
	},
	"resume": func(ctx context.Context, i *idler, key string) (err error) {
		_, err = i.Resume(ctx, key, i.lock.Token(), idleTTL)
		return err
	},
	"inspect": func(ctx context.Context, i *idler, key string) error {
		s, err := i.Inspect(ctx, key)
		if err != nil {
			return err
		}
		for _, n := range s.Nodes {
			if n.Token != i.lock.Token() {
				return fmt.Errorf("%s told %q: %w", n.Node, n.Token, n.Err)
			}
		}
		return nil
	},
}

// Middleboxes forget connections that were idle for minutes, and some do not tell. It takes them longer than here,
// but what is idle for two seconds counts as idle. The pool of a wrapper, a clone, a Ring or a ClusterClient may hand out one dead
// connection after the other: calls may fail there, but not for long.
func TestRealServersConnectionsThatDiedWhileIdleFailNoCall(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, kind := range idleKinds {
		for _, name := range slices.Sorted(maps.Keys(waysToDie)) {
			if kind.opaque && name != "forgotten" { // the hardest way; package api tries the others on such a client
				continue
			}
			t.Run(kind.name+", "+name, func(t *testing.T) {
				if kind.name != "Open" && (kind.name != "Client" || name != "forgotten") {
					long.Test(t)
				}
				t.Parallel()
				var proxies []*redistest.Proxy
				for _, s := range startFor(t, 3, kind.cluster) {
					proxies = append(proxies, redistest.ProxyForTest(t, s.Addr()))
				}
				timeout, within := idleTimeout, time.Duration(0)
				if kind.opaque { // the client sits on each dead connection for its own timeout
					timeout, within = 2*time.Second, 2*soon
				}
				lockers := make(map[string]*idler)
				for call := range idleCalls {
					lockers[call] = openIdler(t, proxies, kind.make, timeout)
				}
				meetDeadConnections(t, lockers, proxies, waysToDie[name], within)
			})
		}
	}
}

func openIdler(
	t *testing.T, proxies []*redistest.Proxy, client func(addr string) redis.UniversalClient, timeout time.Duration,
) *idler {
	t.Helper()
	i := &idler{}
	var urls []string
	for _, p := range proxies {
		urls = append(urls, p.URL())
		if client != nil {
			c := client(p.Addr())
			t.Cleanup(func() { _ = c.Close() })
			i.clients = append(i.clients, c)
		}
	}
	if client == nil {
		i.Locker = openURLs(t, urls, redlock.WithNodeTimeout(timeout))
		return i
	}
	var err error
	i.Locker, err = redlock.New(i.clients, redlock.WithNodeTimeout(timeout))
	require.NoError(t, err)
	t.Cleanup(func() { _ = i.Close() }) // the client may still wait on a connection that was forgotten
	return i
}

// meetDeadConnections makes each call after all connections have died. It must go well within a time; 0 means at the first try.
func meetDeadConnections(t *testing.T, lockers map[string]*idler, proxies []*redistest.Proxy, die func(*redistest.Proxy), within time.Duration) {
	t.Helper()
	for call, i := range lockers {
		var err error
		i.lock, err = i.Acquire(t.Context(), call, idleTTL, redlock.Wait(soon))
		require.NoError(t, err)
		i.warm(t.Context())
	}
	time.Sleep(2100 * time.Millisecond)
	for _, p := range proxies {
		die(p)
	}
	var calls sync.WaitGroup
	for call, i := range lockers {
		calls.Go(func() {
			begin := time.Now()
			for err := idleCalls[call](t.Context(), i, call); err != nil; err = idleCalls[call](t.Context(), i, call) {
				if time.Since(begin) >= within {
					t.Errorf("%s: %v", call, err)
					return
				}
			}
		})
	}
	calls.Wait()
}
