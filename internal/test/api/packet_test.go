package api

import (
	"context"
	"net"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// losesAcquire is a connection that loses the packet with the first acquire of "order" among all that share isLost.
type losesAcquire struct {
	net.Conn
	up     *fakenode.Link
	isLost *atomic.Bool
}

func (c losesAcquire) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "order") && !c.isLost.Swap(true) {
		c.up.Hold()
		time.AfterFunc(205*time.Millisecond, c.up.Free)
	}
	return c.Conn.Write(p)
}

func TestAnAcquireThatAClientDeliversLateIsUndoneAtOnce(t *testing.T) {
	for _, closes := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			n, isLost := w.Nodes[0], new(atomic.Bool)
			client := redis.NewClient(&redis.Options{Addr: n.Addr, Dialer: func(context.Context, string, string) (net.Conn, error) {
				up := n.Up.Branch()
				conn, err := n.DialOver(up, n.Down)
				return losesAcquire{conn, up, isLost}, err
			}})
			t.Cleanup(func() { _ = client.Close() })
			l := w.OpenClients([]redis.UniversalClient{world.HiddenClient{UniversalClient: client}})
			w.Hold(l, "warm-up", time.Minute).Detach()
			time.Sleep(3 * time.Second)

			begin := time.Now()
			require.NoError(t, w.Hold(l, "order", time.Minute).Release(t.Context()))
			if closes {
				require.NoError(t, l.Close())
			}
			time.Sleep(time.Until(begin.Add(210 * time.Millisecond)))
			require.Len(t, n.Commands("SET order"), 2)
			w.RequireNoKey("order")
		})
	}
}

// The kernel repeats the acquire after 0.2, 0.4, 0.8 and 1.6 s.
func TestARollbackIsStillRepeatedWhenTheKernelRetriesAfterAShortPartition(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, n, begin := w.OpenHidden(), w.Nodes[0], time.Now()
		n.Mute()
		time.AfterFunc(830*time.Millisecond, n.Resume)
		_, err := l.TryAcquire(t.Context(), "order", time.Minute)
		require.Error(t, err)
		token := n.Value("order")
		time.Sleep(time.Until(begin.Add(1640 * time.Millisecond)))
		n.Store("order", token, time.Minute)
		time.Sleep(2*world.DefaultNodeTimeout + 10*time.Millisecond)
		w.RequireNoKey("order")
	})
}

func TestOnlyASmallOfferOfPermitsIsRolledBackAgainAndAgain(t *testing.T) {
	for permits, isRepeated := range map[int]bool{16: true, 100: false} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l, n := w.OpenHidden(), w.Nodes[0]
			allPermits := wire.PermitNames("exports", permits)
			for _, name := range allPermits {
				n.Store(name, "another holder", time.Hour)
			}
			time.AfterFunc(time.Second, n.Hang)
			_, err := l.Acquire(t.Context(), "exports", time.Minute, redlock.Permits(permits), redlock.Wait(11*time.Second))
			require.Error(t, err)
			n.Resume()
			time.Sleep(5 * time.Second)
			n.Record()
			time.Sleep(time.Second)
			require.Equal(t, isRepeated, len(n.Commands(allPermits[7])) > 0, "%d permits", permits)
		})
	}
}

func TestALostSYNIsRepeatedBesideASilentConnection(t *testing.T) {
	for name, dies := range map[string]bool{"it stays silent": true, "it answers again": false} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var isCut atomic.Bool
				var dials atomic.Int32
				n := w.Nodes[0]
				l := w.OpenAt([]world.Endpoint{{Addr: n.Addr, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
					dials.Add(1)
					trace := httptrace.ContextClientTrace(ctx)
					trace.ConnectStart(network, addr)
					defer trace.ConnectDone(network, addr, nil)
					if isCut.Load() {
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return n.Dial(ctx, network, addr)
				}}}, redlock.WithNodeTimeout(time.Second))
				time.Sleep(3 * time.Second)
				isCut.Store(true)
				if dies {
					n.Deafen()
					time.AfterFunc(700*time.Millisecond, func() { isCut.Store(false) })
					w.Hold(l, "order", time.Minute)
					return
				}
				n.Hang()
				time.AfterFunc(400*time.Millisecond, n.Resume)
				for range 300 {
					require.NoError(t, w.Hold(l, "order", time.Minute).Release(t.Context()))
					time.Sleep(10 * time.Millisecond)
				}
				require.EqualValues(t, 2, dials.Load())
			})
		})
	}
}

func TestALockerLeavesAPrimaryThatSaysItsClusterIsDown(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		parted, successor := w.Nodes[0], w.Nodes[1]
		var hasFailedOver atomic.Bool
		client := redis.NewClusterClient(&redis.ClusterOptions{
			PoolSize: 1000, Protocol: 2, MaxRedirects: -1, // as for a URL, the client repeats nothing by itself
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == parted.Addr {
					return parted.Dial(ctx, network, addr)
				}
				return successor.Dial(ctx, network, addr)
			},
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				primary := parted
				if hasFailedOver.Load() {
					primary = successor
				}
				return []redis.ClusterSlot{{End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: primary.Addr}}}}, nil
			},
		})
		closeAndDrain(w, client, time.Minute)
		l := w.OpenClients([]redis.UniversalClient{client})
		w.Hold(l, "before", time.Second)
		time.Sleep(2 * time.Second)
		hasFailedOver.Store(true)
		parted.Fail(func(string) string { return "CLUSTERDOWN The cluster is down" })
		_, err := l.Acquire(t.Context(), "after", time.Second, redlock.Wait(5*time.Second))
		require.NoError(t, err)
	})
}

func TestAHolderDialsBesideADeadConnectionAfter50ms(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "order", time.Minute)
		time.Sleep(3 * time.Second)
		w.Nodes[0].Deafen()
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.Less(t, time.Since(begin), 70*time.Millisecond, "a restart must be noticed sooner than calls give up")
	})
}
