package lookup_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/dns"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
)

func TestMain(m *testing.M) {
	net.DefaultResolver = dns.Resolver(addressOf)
	logging.Disable() // tests fail dials on purpose
	m.Run()
}

// addressOf returns 127.0.0.1 for a name without a record, after more than ten node timeouts.
func addressOf(label string) net.IP {
	r, ok := records.Load(label)
	if !ok {
		time.Sleep(2500 * time.Millisecond)
		return net.IPv4(127, 0, 0, 1)
	}
	r.(*record).lookUps.Add(1)
	if last := r.(*record).last.Load(); last != 0 {
		return net.IPv4(127, 0, 0, byte(last))
	}
	return nil
}

func TestDialToADeadAddressEndsAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, &net.OpError{Op: "dial", Err: ctx.Err()}
		}
		begin := time.Now()
		_, err := lookup.Within(time.Second, dead, nil)(t.Context(), "tcp", "")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, time.Second, time.Since(begin))
	})
}

func TestEveryKindOfNodeConnectsWithASlowNameServer(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set, cluster := redistest.SentinelSetForTest(t), redistest.ClusterForTest(t)
	named := strings.NewReplacer("127.0.0.1", "slow.test").Replace
	primary, seed := named(set.Primary().Addr()), named(cluster.Options().Addrs[0])
	failover := set.Options()
	failover.SentinelAddrs = []string{named(failover.SentinelAddrs[0])}
	var group sync.WaitGroup
	for kind, c := range map[string]struct {
		url        string
		client     redis.UniversalClient
		hidesDials bool
	}{
		"server":         {url: primary},
		"named primary":  {url: sentinelNaming(t, primary)},
		"Sentinel set":   {url: named(set.URL())},
		"Cluster":        {url: "redis+cluster://" + seed},
		"Client":         {client: redis.NewClient(&redis.Options{Addr: primary})},
		"FailoverClient": {client: redis.NewFailoverClient(failover), hidesDials: true},
		"ClusterClient":  {client: redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{seed}}), hidesDials: true},
	} {
		group.Go(func() {
			t.Run(kind, func(t *testing.T) {
				l := open(t, c.url, c.client)
				var failures error
				require.Eventually(t, func() bool {
					_, err := l.TryAcquire(t.Context(), kind, 3*time.Second)
					failures = errors.Join(failures, err)
					return err == nil
				}, time.Minute, 100*time.Millisecond)
				if !c.hidesDials {
					require.ErrorContains(t, failures, "the look-up of slow.test has taken")
				}
			})
		})
	}
	group.Wait()
}

// sentinelNaming returns the URL of a Sentinel that names addr. A real one would have to look it up.
func sentinelNaming(t *testing.T, addr string) string {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)
	require.NoError(t, s.Register("SENTINEL", func(c *server.Peer, _ string, args []string) {
		if args[0] == "get-master-addr-by-name" {
			c.WriteStrings(strings.Split(addr, ":"))
		} else {
			c.WriteError("NOPERM")
		}
	}))
	return "redis+sentinel://" + s.Addr().String() + "?master_name=locks"
}

func open(t *testing.T, url string, client redis.UniversalClient) (l *redlock.Locker) {
	var err error
	if client == nil {
		l, err = redlock.Open([]string{url})
	} else {
		t.Cleanup(func() { _ = client.Close() })
		l, err = redlock.New([]redis.UniversalClient{client})
	}
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() }) // a client may still be dialing
	return l
}
