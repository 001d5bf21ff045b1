//go:build unix

package api

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesocket"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about a lone caller of one node, who writes its calls and reads their replies itself.

// loneCaller is a Locker whose node can lend its connection. In runLone, it has just done so.
type loneCaller struct {
	*redlock.Locker
	w      *world.World
	node   *world.Node
	socket atomic.Pointer[fakesocket.Socket] // the first one
	tunnel atomic.Pointer[fakesocket.Tunnel] // likewise, with TLS
}

func openLone(w *world.World, opts ...redlock.Option) *loneCaller {
	return openLoneBy(w, false, opts...)
}

func openLoneBy(w *world.World, hasTLS bool, opts ...redlock.Option) *loneCaller {
	c := &loneCaller{w: w, node: w.Nodes[0]}
	c.Locker = w.OpenAt([]world.Endpoint{{Addr: c.node.Addr, Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := c.node.Dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		if hasTLS {
			tunnel := fakesocket.NewTunnel(conn)
			c.tunnel.CompareAndSwap(nil, tunnel)
			c.socket.CompareAndSwap(nil, tunnel.Socket)
			return tunnel.Client, nil
		}
		s := fakesocket.New(conn)
		c.socket.CompareAndSwap(nil, s)
		return s, nil
	}}}, opts...)
	return c
}

// runLone runs the test without TLS, and with it.
func runLone(t *testing.T, test func(t *testing.T, c *loneCaller)) {
	t.Helper()
	runLoneBy(t, false, test)
	runLoneBy(t, true, test)
}

func runLoneBy(t *testing.T, hasTLS bool, test func(t *testing.T, c *loneCaller)) {
	t.Helper()
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		c := openLoneBy(w, hasTLS)
		c.node.Delay(100 * time.Microsecond)
		c.borrow()
		test(t, c)
	})
}

func (c *loneCaller) carried() uint64 { return seam.LayersOf(c.Locker).Nodes.Node(0).Stats().Carried }

// arrive puts bytes into the first socket, as if the server had sent them.
func (c *loneCaller) arrive(bytes string) {
	socket, tunnel := c.socket.Load(), c.tunnel.Load()
	if tunnel == nil {
		socket.Arrive(bytes)
		return
	}
	_, _ = io.WriteString(tunnel.Server, bytes) // the Locker may have hung up
	time.Sleep(time.Nanosecond)
}

func (c *loneCaller) cycle(key string) {
	c.w.T.Helper()
	require.NoError(c.w.T, c.w.Hold(c.Locker, key, time.Minute).Release(c.w.T.Context()))
	synctest.Wait()
}

// borrow takes locks until the first cycle of a new loan is over.
func (c *loneCaller) borrow() {
	c.w.T.Helper()
	for wasLent, cycles := true, 0; ; cycles++ {
		before := c.carried()
		c.cycle("warm-up")
		isLent := c.carried() == before+2
		if isLent && !wasLent {
			return
		}
		wasLent = isLent
		require.Less(c.w.T, cycles, 1000, "no loan has begun")
	}
}

func TestALoneCallerCarriesMostOfItsCalls(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		before := c.carried()
		for range 500 {
			k := c.w.Hold(c.Locker, "orders", time.Minute)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			require.NoError(t, k.Release(t.Context()))
		}
		require.Greater(t, c.carried()-before, uint64(1000))
		require.Equal(t, 1, c.node.Dials())
	})
}

func TestLargeRareOrHurriedCallsAreLeftToTheWorker(t *testing.T) {
	for name, call := range map[string]func(c *loneCaller){
		"a long key":   func(c *loneCaller) { c.cycle(strings.Repeat("k", 1025)) },
		"two keys":     func(c *loneCaller) { c.w.HoldAll(c.Locker, []string{"a", "b"}, time.Minute) },
		"a short time": func(c *loneCaller) { c.w.Hold(c.Locker, "orders", 100*time.Millisecond) },
		"one a second": func(c *loneCaller) {
			for range 20 {
				time.Sleep(time.Second)
				c.cycle("orders")
			}
		},
	} {
		runLone(t, func(t *testing.T, c *loneCaller) {
			before := c.carried()
			call(c)
			require.Equal(t, before, c.carried(), name)
		})
	}
}

func TestADistantNodeAndOneWhoseBatchesAreTracedLendNoConnection(t *testing.T) {
	for roundTrip, trace := range map[time.Duration]*redlock.Trace{
		6 * time.Millisecond:   {},
		100 * time.Microsecond: {NodeDone: func(redlock.NodeInfo) {}},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].Delay(roundTrip)
			c := openLone(w, redlock.WithTrace(trace))
			for range 50 {
				c.cycle("orders")
			}
			require.Zero(t, c.carried(), roundTrip)
		})
	}
}

func TestStrayBytesThatComeWithAReplyAreNeverTakenForAGrant(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.node.Store("orders", newToken("rival"), time.Minute)
		c.node.Answer(func(peer *server.Peer, command string) bool {
			isFirst := strings.HasPrefix(command, "SET first")
			if isFirst {
				peer.WriteRaw("+OK\r\n+OK\r\n")
			}
			return isFirst
		})
		c.w.Hold(c.Locker, "first", time.Minute)
		_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestALoneCallerNoticesWithinASecondThatItsServerIsFull(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		memory := mayEvict(w.Nodes[0], "volatile-lru", 500)
		w.Nodes[0].Delay(time.Millisecond)
		c := openLone(w)
		c.borrow()
		memory.used.Store(1000)
		for begin := time.Now(); ; {
			k, err := c.TryAcquire(t.Context(), "orders", time.Minute)
			if err != nil {
				require.ErrorContains(t, err, "nearly full")
				return
			}
			require.Less(t, time.Since(begin), time.Second+2*time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
		}
	})
}

func TestStrayBytesBetweenTwoCallsAreNeverTakenForAGrant(t *testing.T) {
	for name, keys := range map[string][]string{"a carried call": {"orders"}, "a call of the worker": {"orders", "stock"}} {
		for _, stray := range []string{"+OK\r\n", ":1\r\n", "+O"} {
			runLone(t, func(t *testing.T, c *loneCaller) {
				c.node.Store("orders", newToken("rival"), time.Minute)
				c.arrive(stray)
				_, err := c.TryAcquireAll(t.Context(), keys, time.Minute)
				require.ErrorIs(t, err, redlock.ErrHeld, "%s after %q", name, stray)
				require.Equal(t, 2, c.node.Dials())
			})
		}
	}
}

func TestARestartBetweenTwoCarriedCallsGivesNoSecondHolder(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.node.Store("orders", newToken("rival"), time.Minute)
		c.node.RestartEmpty()
		_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "restarted")
	})
}

func TestAnIdleHolderRestoresItsKeySoonAlthoughNobodyReadsDuringALoan(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		k := c.w.Hold(c.Locker, "orders", time.Minute)
		c.node.RestartEmpty()
		time.Sleep(20 * time.Millisecond)
		require.Equal(t, k.Token(), c.node.Value("orders"))
	})
}

func TestACarriedCallEndsWithItsContextItsTimeoutOrItsLocker(t *testing.T) {
	const soon = time.Millisecond
	for name, e := range map[string]struct {
		end   func(c *loneCaller, cancel func())
		after time.Duration
		want  error
	}{
		"cancel":  {func(_ *loneCaller, cancel func()) { cancel() }, soon, context.Canceled},
		"Close":   {func(c *loneCaller, _ func()) { _ = c.Close() }, soon, redlock.ErrClosed},
		"timeout": {func(*loneCaller, func()) {}, world.DefaultNodeTimeout, redlock.ErrNoQuorum},
	} {
		runLone(t, func(t *testing.T, c *loneCaller) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			c.node.Hang()
			time.AfterFunc(soon, func() { e.end(c, cancel) })
			begin := time.Now()
			_, err := c.TryAcquire(ctx, "orders", time.Minute)
			require.ErrorIs(t, err, e.want, name)
			require.Equal(t, e.after, time.Since(begin), name)
			time.Sleep(5 * time.Second) // for Close
		})
	}
}

func TestAFailedWriteOfACarriedCallCostsOnlyItsConnection(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.socket.Load().FailsWrites.Store(true)
		c.cycle("orders")
		require.Equal(t, 2, c.node.Dials())
	})
}

func TestALoanThatEndsWithinAReplyCostsOnlyItsConnection(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		var isCut atomic.Bool
		c.node.Store("orders", newToken("rival"), time.Minute)
		c.node.Answer(func(_ *server.Peer, command string) bool {
			if !strings.HasPrefix(command, "SET orders") || isCut.Swap(true) {
				return false
			}
			c.arrive("$-")
			time.AfterFunc(30*time.Millisecond, func() { c.arrive("1\r\n") })
			return true
		})
		_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Equal(t, 2, c.node.Dials())
	})
}

func TestTheRestOfAReplyThatACallerCouldNotReadIsNoGrant(t *testing.T) {
	for range 20 { // the reader and the worker go on at the same time
		runLone(t, func(t *testing.T, c *loneCaller) {
			c.node.Store("orders", newToken("rival"), time.Minute)
			c.node.Mute()
			time.AfterFunc(time.Millisecond, func() {
				c.arrive("?\r\n+OK\r\n")
				time.AfterFunc(time.Millisecond, c.node.Resume)
			})
			_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrHeld)
		})
	}
}

func TestAnIdleLockerLendsNoConnection(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		time.Sleep(time.Second)
		before := c.socket.Load().Deadlines.Load()
		time.Sleep(time.Minute)
		require.Equal(t, before, c.socket.Load().Deadlines.Load())
	})
}

func TestASecondCallerDoesNotWaitForACarriedCall(t *testing.T) {
	runLone(t, func(t *testing.T, c *loneCaller) {
		c.node.Mute()
		first := c.w.StartAcquire(t.Context(), c.Locker, "first", time.Minute)
		synctest.Wait()
		second := c.w.StartAcquire(t.Context(), c.Locker, "second", time.Minute)
		time.Sleep(time.Millisecond)
		require.NotEmpty(t, c.node.Value("second"))
		c.node.Resume()
		first.Granted(t)
		second.Granted(t)
	})
}

// TLS reads all that the kernel has, but hands out one record at a time.
func TestAStrayTLSRecordBetweenTwoCallsIsNeverTakenForAGrant(t *testing.T) {
	for name, keys := range map[string][]string{"a carried call": {"orders"}, "a call of the worker": {"orders", "stock"}} {
		for _, stray := range []string{"+OK\r\n", ":1\r\n"} {
			runLoneBy(t, true, func(t *testing.T, c *loneCaller) {
				c.node.Store("orders", newToken("rival"), time.Minute)
				c.answerInOnePacket("SET first", "+OK\r\n", stray)
				c.w.Hold(c.Locker, "first", time.Minute)
				require.True(t, c.socket.Load().IsQuiet())
				_, err := c.TryAcquireAll(t.Context(), keys, time.Minute)
				require.ErrorIs(t, err, redlock.ErrHeld, "%s after %q", name, stray)
			})
		}
	}
}

// answerInOnePacket answers a command with TLS records that arrive together.
func (c *loneCaller) answerInOnePacket(prefix string, records ...string) {
	c.node.Answer(func(_ *server.Peer, command string) bool {
		isMeant := strings.HasPrefix(command, prefix)
		if isMeant {
			c.socket.Load().Gather(func() {
				for _, record := range records {
					c.arrive(record)
				}
			})
		}
		return isMeant
	})
}

func TestANoticeOfAFlushThatTLSHasReadAheadEndsTheLock(t *testing.T) {
	runLoneBy(t, true, func(t *testing.T, c *loneCaller) {
		c.answerInOnePacket("SET first", "+OK\r\n", ">2\r\n$10\r\ninvalidate\r\n_\r\n") // and the node lacks the key
		k := c.w.Hold(c.Locker, "first", time.Minute)
		c.cycle("second")
		time.Sleep(50 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Equal(t, 1, c.node.Dials())
	})
}

func TestARecallDuringTheLookIntoTLSLeavesNoCallerWaitingForAHungServer(t *testing.T) {
	runLoneBy(t, true, func(t *testing.T, c *loneCaller) {
		socket := c.socket.Load()
		socket.OnTimeout.Store(new(func() {
			socket.OnTimeout.Store(nil)
			time.Sleep(20 * time.Millisecond) // longer than a loan
		}))
		c.node.Hang()
		time.AfterFunc(time.Second, c.node.Resume)
		_, err := c.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Nil(t, socket.OnTimeout.Load())
		time.Sleep(time.Second)
	})
}
