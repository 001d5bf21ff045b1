package e2e

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/address"
)

// reusedAddresses lets other servers take over addresses, for all URLs. A test that calls it must not be parallel.
func reusedAddresses(t *testing.T) (replace func(dead, heir *redistest.Server)) {
	var heirs sync.Map
	connect := address.Connect
	t.Cleanup(func() { address.Connect = connect })
	address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if heir, ok := heirs.Load(addr); ok {
			addr = heir.(string)
		}
		return connect(ctx, network, addr)
	}
	return func(dead, heir *redistest.Server) {
		heirs.Store(dead.Addr(), heir.Addr())
		require.NoError(t, dead.Kill())
	}
}

func TestClusterIsLeftForAnotherOnlyIfItsURLLeadsThere(t *testing.T) {
	long.Test(t)
	ours, other, replace := redistest.ClusterForTest(t), redistest.ClusterForTest(t), reusedAddresses(t)
	urls := []string{"redis+cluster://" + strings.Replace(ours.Primary(0).Addr(), "127.0.0.1", "localhost", 1)}
	first, last := tagOn(ours, 0), tagOn(ours, 2)
	l := openURLs(t, urls, redlock.WithRestartGuard(redlock.GuardBrief))
	awaitGrant(t, l, last, ampleTTL)
	nodes, err := address.Parse(urls, ampleTTL)
	require.NoError(t, err)
	client := nodes[0].NewClient().(*redis.ClusterClient)
	t.Cleanup(func() { _ = client.Close() })
	reload := func() (primary string) {
		require.NoError(t, client.ForEachMaster(t.Context(), func(context.Context, *redis.Client) error { return nil }))
		server, err := client.MasterForKey(t.Context(), first)
		require.NoError(t, err)
		return server.Options().Addr
	}
	before := reload()

	replace(ours.Primary(2), other.Primary(2))
	for range 100 { // the client picks a server at random
		require.Equal(t, before, reload())
	}
	awaitQuorum(t, func() error {
		_, err := l.TryAcquire(t.Context(), unused(last), ampleTTL)
		require.Error(t, err, "a stranger has voted")
		if strings.Contains(err.Error(), "primary "+ours.Primary(2).Addr()) && strings.Contains(err.Error(), "does not belong") {
			return nil
		}
		return errors.Join(redlock.ErrNoQuorum, err)
	})
	awaitGrant(t, l, first, ampleTTL)

	replace(ours.Primary(0), other.Primary(0))
	require.NoError(t, ours.Primary(1).Kill())
	awaitGrant(t, l, last, ampleTTL)
}
