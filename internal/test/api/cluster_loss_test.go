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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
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

type lossyConn struct {
	net.Conn
	cluster *lossyCluster
}

func (c lossyConn) Write(p []byte) (int, error) {
	c.cluster.mu.Lock()
	late := c.cluster.delay(string(p))
	c.cluster.mu.Unlock()
	time.Sleep(late)
	return c.Conn.Write(p)
}

func openLossyCluster(w *world.World) *lossyCluster {
	c := &lossyCluster{delay: func(string) time.Duration { return 0 }}
	w.Each(func(n *world.Node) { n.Delay(time.Millisecond) })
	c.Locker = openShards(w, w.Nodes, func(conn net.Conn) net.Conn { return lossyConn{conn, c} })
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

// isTrialOn recognizes the script that a greeting tries on one shard of three.
func isTrialOn(shard int) func(written string) bool {
	return func(written string) bool {
		words := strings.Fields(written)
		key := words[len(words)-1]
		return strings.HasPrefix(key, wire.GreetingKey) && 3*wire.Slot(key)/wire.Slots == shard
	}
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

// A lost acquire leads to a greeting, which loses its question for one primary, or its trial of a script. The trial on shard 1
// is left out, because the greeting waits for that one however long it takes.
func TestAGreetingAsksASilentPrimaryAgain(t *testing.T) {
	for name, isLost := range map[string]func(written string) bool{
		"question": contains("commandstats"), "trial on shard 0": isTrialOn(0), "trial on shard 2": isTrialOn(2),
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			c := openLossyCluster(w)
			c.dialInVain(t) // or the spare dial would make up for the loss
			c.loseTwice(contains("order"), isLost)
			require.NoError(t, c.try("order"), name)
			for shard := range 3 {
				require.NoError(t, c.try(wire.KeyIn((2*shard+1)*wire.Slots/6)), name)
			}
		})
	}
}

// Two acquires in different pipelines lose one packet and two. Both calls are repeated on a new bridge and end well, and then
// the first acquire locks its free keys. If it has several, its pipeline does not name them, so it may be taken for the other.
func TestALateAcquireIsUndoneWhenItsOwnPipelineIsBack(t *testing.T) {
	for _, keys := range [][]string{{"order"}, {"{order}1", "{order}2"}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			c, begin := openLossyCluster(w), time.Now()
			lateBy := map[string]time.Duration{"order": lostPacket, "invoice": 3 * lostPacket}
			c.delayBy(func(written string) time.Duration {
				for key, late := range lateBy {
					if strings.Contains(written, key) {
						delete(lateBy, key)
						return late
					}
				}
				return 0
			})
			invoice := world.Go(func() error { time.Sleep(10 * time.Millisecond); return c.try("invoice") })
			require.NoError(t, w.HoldAll(c.Locker, keys, 8*time.Second).Release(t.Context()))
			require.NoError(t, <-invoice)
			require.Less(t, time.Since(begin), lostPacket)
			time.Sleep(time.Until(begin.Add(lostPacket - 10*time.Millisecond)))
			c.delayBy(func(written string) time.Duration {
				if len(keys) == 1 {
					assert.NotContains(t, written, "invoice", "a rollback is repeated before its own pipeline is back")
				}
				return 0
			})
			time.Sleep(40 * time.Millisecond)
			require.NoError(t, w.HoldAll(c.Locker, keys, 8*time.Second).Release(t.Context()))
			c.delayBy(func(string) time.Duration { return 0 })
		})
	}
}

// An acquire arrives after its timeout, and the greetings beside it take longer still. If the rollback were sent on the old bridge,
// it would overtake the acquire, which would then lock the key until the rollback's next repeat.
func TestARollbackDoesNotOvertakeItsAcquireOnABridgeThatHasTimedOut(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		c := openLossyCluster(w)
		late, end := 2*lostPacket, time.Now().Add(500*time.Millisecond)
		c.delayBy(func(written string) (delay time.Duration) {
			if strings.Contains(written, "commandstats") {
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

// 64 callers make five calls a second each. A request or its reply is lost in 2 % of the round trips, so 4 % of the calls
// are delayed by a packet of their own. Calls that wait behind the pipelines of other callers would raise that to about 20 %.
//
// Calls fail in rare bursts of about 50, when a pipeline loses a packet and the greetings beside it lose several. One burst is
// over 1 % of a short run, so only the long run can judge the share that fails.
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
		end := time.Now().Add(long.Size(15*time.Second, 2*time.Minute))
		for range 64 {
			random := rand.New(w.Dice.Split())
			callers.Go(func() {
				for time.Now().Before(end) {
					time.Sleep(time.Duration(100+random.IntN(200)) * time.Millisecond)
					begin := time.Now()
					if c.try(fmt.Sprint("order", calls.Add(1))) != nil {
						failed.Add(1)
					} else if time.Since(begin) > 50*time.Millisecond {
						delayed.Add(1)
					}
				}
			})
		}
		callers.Wait()
		t.Logf("of %d calls, %d were delayed and %d have failed", calls.Load(), delayed.Load(), failed.Load())
		require.NoError(t, held.Err())
		require.LessOrEqual(t, delayed.Load()+failed.Load(), calls.Load()/10)
		if long.Enabled() {
			require.LessOrEqual(t, failed.Load(), calls.Load()/100)
		}
	})
}
