package api

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// firstLockOfACluster returns how long the first lock takes if dial number i of a new ClusterClient takes delay(i).
func firstLockOfACluster(t *testing.T, w *world.World, delay func(i int32) time.Duration) time.Duration {
	w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
		asksForSlots := strings.EqualFold(command, "CLUSTER SLOTS")
		if asksForSlots {
			c.WriteRaw("*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n$9\r\n127.0.0.1\r\n:1\r\n")
		}
		return asksForSlots
	})
	var dials atomic.Int32
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{"127.0.0.1:1"}, PoolSize: 1000, PipelinePoolSize: -1, Protocol: 2,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(delay(dials.Add(1)))
			return w.Nodes[0].Dial(ctx, network, addr)
		},
	})
	closeAndDrain(w, client, 2*time.Minute)
	l := w.OpenClients([]redis.UniversalClient{client})
	begin := time.Now()
	w.Hold(l, "orders", time.Minute)
	return time.Since(begin)
}

func TestTheFirstLockOfAClusterOutlastsALookUpOfFourNodeTimeouts(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		answered := time.Now().Add(4 * world.DefaultNodeTimeout)
		firstLockOfACluster(t, w, func(int32) time.Duration { return time.Until(answered) })
	})
}

func TestTwoAddressesOfOneServerLeaveThatServerItsVote(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		client := redis.NewClusterClient(&redis.ClusterOptions{
			PoolSize: 1000, Protocol: 2, Dialer: w.Nodes[0].Dial,
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return []redis.ClusterSlot{
					{End: 99, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}},
					{Start: 100, End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:2"}}},
				}, nil
			},
		})
		closeAndDrain(w, client, 2*time.Minute)
		l := w.OpenClients([]redis.UniversalClient{client})
		_, err := l.TryAcquire(t.Context(), wire.KeyIn(100), time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "primary 127.0.0.1:2")
		w.Hold(l, wire.KeyIn(0), time.Minute)
	})
}
