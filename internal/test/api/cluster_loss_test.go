package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// lostPacket is the time after which Linux repeats a lost packet. It waits twice as long for the next try.
const lostPacket = 205 * time.Millisecond

func noWork(context.Context, *redlock.Lock) error { return nil }

// lossyCluster is a Locker over a Cluster whose round trip takes 1 ms, unless a write is delayed.
type lossyCluster struct {
	*redlock.Locker
	mu    sync.Mutex
	delay func(written string) time.Duration // is called with mu held
}

// lossyConn takes writes at once, as a kernel does, and delivers them in order. Closing it discards those that are on their way.
type lossyConn struct {
	net.Conn
	cluster *lossyCluster
	packets chan packet
	life    context.Context
	end     context.CancelFunc
}

type packet struct {
	data []byte
	due  time.Time
}

func (c *lossyCluster) wrap(inner net.Conn) net.Conn {
	conn := &lossyConn{Conn: inner, cluster: c, packets: make(chan packet, 1<<10)}
	conn.life, conn.end = context.WithCancel(context.Background())
	go func() {
		for {
			select {
			case p := <-conn.packets:
				if clock.Sleep(conn.life, time.Until(p.due)) {
					_, _ = inner.Write(p.data)
				}
			case <-conn.life.Done():
				return
			}
		}
	}()
	return conn
}

func (c *lossyConn) Write(p []byte) (int, error) {
	c.cluster.mu.Lock()
	late := c.cluster.delay(string(p))
	c.cluster.mu.Unlock()
	c.packets <- packet{slices.Clone(p), time.Now().Add(late)}
	return len(p), nil
}

// SetWriteDeadline does nothing, because a deadline must not drop a packet that Write has taken.
func (c *lossyConn) SetWriteDeadline(time.Time) error { return nil }

func (c *lossyConn) Close() error {
	c.end()
	return c.Conn.Close()
}

func openLossyCluster(w *world.World) *lossyCluster {
	c := &lossyCluster{delay: func(string) time.Duration { return 0 }}
	w.Each(func(n *world.Node) { n.Delay(time.Millisecond) })
	c.Locker = openShards(w, w.Nodes, c.wrap)
	require.NoError(w.T, c.try("first"))
	time.Sleep(3 * time.Second)
	return c
}

func (c *lossyCluster) try(key string) error {
	return c.TryDo(context.Background(), key, 8*time.Second, noWork)
}

func (c *lossyCluster) delayBy(delay func(written string) time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.delay = delay
}

// loseTwice makes the next write that fits each of these tests arrive as late as after two lost packets.
func (c *lossyCluster) loseTwice(tests ...func(written string) bool) {
	c.delayBy(func(written string) time.Duration {
		for i, fits := range tests {
			if fits(written) {
				tests = slices.Delete(tests, i, i+1)
				return 3 * lostPacket
			}
		}
		return 0
	})
}

func contains(text string) func(written string) bool {
	return func(written string) bool { return strings.Contains(written, text) }
}

// dialInVain makes a call in a hiccup, which ends before the dial beside that call does. It returns a second later.
func (c *lossyCluster) dialInVain(t *testing.T) {
	end := time.Now().Add(100 * time.Millisecond)
	c.delayBy(func(string) time.Duration { return time.Until(end) })
	require.NoError(t, c.try("earlier"))
	time.Sleep(time.Second)
}

func TestAClusterGetsASpareDialAfterOneInVain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c := openLossyCluster(w)
		c.dialInVain(t)
		c.loseTwice(contains("order"))
		require.NoError(t, c.try("order"))
	})
}

// A discovery loses its question for one primary. If that primary counted as down, the Cluster would have no code.
func TestADiscoveryAsksASilentPrimaryAgain(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c := openLossyCluster(w)
		var questions atomic.Int32
		c.delayBy(func(written string) time.Duration {
			if strings.Contains(written, "commandstats") && questions.Add(1) == 1 {
				return 3 * lostPacket
			}
			return 0
		})
		for questions.Load() == 0 {
			time.Sleep(10 * time.Millisecond)
		}
		time.Sleep(70 * time.Millisecond)
		require.EqualValues(t, 4, questions.Load())
		for shard := range 3 {
			require.NoError(t, c.try(wire.KeyIn((2*shard+1)*wire.Slots/6)))
		}
	})
}

// The acquire is repeated on a new connection, and its first copy must not lock the key after the release.
func TestAnAcquireThatHasLostAPacketLeavesNoKey(t *testing.T) {
	for _, keys := range [][]string{{"order"}, {"{order}1", "{order}2"}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			c, begin := openLossyCluster(w), time.Now()
			c.loseTwice(contains("order"))
			require.NoError(t, w.HoldAll(c.Locker, keys, 8*time.Second).Release(t.Context()))
			require.Less(t, time.Since(begin), lostPacket)
			time.Sleep(3 * lostPacket)
			w.RequireNoKey(keys[0])
		})
	}
}

// An acquire arrives after its timeout, and the greetings beside it take longer still. If the rollback overtook the acquire, that
// would lock the key until the rollback's next repeat.
func TestARollbackFollowsItsAcquireToAPrimaryThatHasTimedOut(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c := openLossyCluster(w)
		late, end := 2*lostPacket, time.Now().Add(500*time.Millisecond)
		c.delayBy(func(written string) (delay time.Duration) {
			if strings.Contains(written, "persistence") {
				delay = time.Until(end)
			} else if strings.Contains(written, "order") {
				delay, late = late, 0
			}
			return delay
		})
		require.ErrorIs(t, c.try("order"), redlock.ErrNoQuorum)
		time.Sleep(time.Until(end) + 100*time.Millisecond)
		w.RequireNoKey("order")
	})
}

// 64 callers make five calls a second each. A request or its reply is lost in 2 % of the round trips. The calls behind it on the
// socket wait too, until the connection is replaced, but they must not wait for the kernel to repeat the packet.
func TestABusyClusterRidesOutOnePercentLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c, random := openLossyCluster(w), rand.New(w.Dice.Split())
		held := w.Hold(c.Locker, "held", 8*time.Second, redlock.AutoRenew())
		c.delayBy(func(string) (late time.Duration) {
			for random.IntN(50) == 0 {
				late = 2*late + lostPacket
			}
			return late
		})
		var calls, delayed, failed atomic.Int32
		var callers sync.WaitGroup
		end := time.Now().Add(long.Size(15*time.Second, 40*time.Second))
		for range 64 {
			random := rand.New(w.Dice.Split())
			callers.Go(func() {
				for time.Now().Before(end) {
					time.Sleep(time.Duration(100+random.IntN(200)) * time.Millisecond)
					begin := time.Now()
					if c.try(fmt.Sprint("order", calls.Add(1))) != nil {
						failed.Add(1)
					} else if time.Since(begin) >= lostPacket {
						delayed.Add(1)
					}
				}
			})
		}
		callers.Wait()
		t.Logf("of %d calls, %d were delayed and %d have failed", calls.Load(), delayed.Load(), failed.Load())
		require.NoError(t, held.Err())
		require.LessOrEqual(t, delayed.Load()+failed.Load(), calls.Load()/10)
		require.LessOrEqual(t, failed.Load(), calls.Load()/100)
	})
}
