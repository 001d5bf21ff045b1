package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/node"
)

// startWork calls a recipe in the background, with a function that needs some time to stop.
func startWork(
	ctx context.Context, l *redlock.Locker, call recipe, stopsIn time.Duration, opts []redlock.AcquireOption,
) (*redlock.Lock, <-chan error) {
	started, result := make(chan *redlock.Lock), make(chan error, 1)
	go func() {
		result <- call(l, ctx, "job", time.Minute, func(ctx context.Context, k *redlock.Lock) error {
			started <- k
			<-ctx.Done()
			time.Sleep(stopsIn)
			return nil
		}, opts...)
	}()
	return <-started, result
}

func TestCloseReleasesTheLockOfAFunctionThatReturns(t *testing.T) {
	for _, cancelsFirst := range []bool{true, false} {
		forEachRecipe(t, func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption) {
			l := w.Open()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			k, result := startWork(ctx, l, call, 500*time.Millisecond, opts)
			if cancelsFirst {
				cancel()
			}
			begin := time.Now()
			require.NoError(t, l.Close())
			require.Less(t, time.Since(begin), 510*time.Millisecond)
			if opts == nil {
				w.RequireNoKey("job")
			} else {
				require.Equal(t, 3, w.Count("job", released(k)))
			}
			if cancelsFirst {
				require.NoError(t, <-result)
				require.Zero(t, l.Stats().Lost)
			} else {
				requireClasses(t, <-result, redlock.ErrLost, redlock.ErrClosed)
			}
		})
	}
}

func TestCloseLeavesTheKeyOfAFunctionThatStillRuns(t *testing.T) {
	forEachRecipe(t, func(t *testing.T, w *world.World, call recipe, opts ...redlock.AcquireOption) {
		l := w.Open()
		ctx, cancel := context.WithCancel(t.Context())
		k, result := startWork(ctx, l, call, 10*time.Second, opts)
		cancel()
		begin := time.Now()
		require.NoError(t, l.Close())
		require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)
		requireClasses(t, k.Err(), redlock.ErrLost, redlock.ErrClosed)
		time.Sleep(9 * time.Second)
		require.Equal(t, 3, w.Count("job", k.Token()))
		<-result //nolint:errcheck // only the end of the call matters
	})
}

func TestALockThatCloseWaitsForEndsBeforeRestartedNodesVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(5 * time.Second))
		ctx, cancel := context.WithCancel(t.Context())
		k, result := startWork(ctx, l, (*redlock.Locker).Do, 10*time.Second, nil)
		cancel()
		go func() { _ = l.Close() }()
		time.Sleep(time.Millisecond)
		w.Each((*world.Node).RestartEmpty)
		w.Hold(w.Open(guardBrief), "job", time.Minute)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		requireClasses(t, <-result, redlock.ErrLost, redlock.ErrClosed)
		time.Sleep(time.Second)
	})
}

func TestCloseEndsHeldLocksAndLeavesTheirKeys(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		ctx, cancel := k.Context(t.Context())
		defer cancel()
		var wg sync.WaitGroup
		wg.Go(func() {
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Minute))
			require.ErrorIs(t, err, redlock.ErrClosed)
			require.ErrorIs(t, err, redlock.ErrHeld)
		})
		time.Sleep(time.Second)
		begin := time.Now()
		require.NoError(t, l.Close())
		wg.Wait()
		<-k.Done()
		<-ctx.Done()
		require.Less(t, time.Since(begin), 10*time.Millisecond)
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrClosed)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.ErrorIs(t, k.Err(), redlock.ErrClosed)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.Equal(t, 3, w.Count("orders", k.Token()))

		_, err := l.TryAcquire(t.Context(), "other", time.Second)
		require.ErrorIs(t, err, redlock.ErrClosed)
		_, err = l.Acquire(t.Context(), "other", time.Second)
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.NoError(t, l.Close())
	})
}

func TestCloseSendsTheReleasesThatWereAskedFor(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Nodes[0].Delay(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context())) // does not wait for the slow one
		require.NoError(t, l.Close())
		w.RequireNoKey("orders")
	})
}

func TestCloseIsBoundedWhenNodesHang(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		own, given := w.Open(), w.OpenHidden()
		w.Each((*world.Node).Hang)
		_, err := own.TryAcquire(t.Context(), "a", time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		begin := time.Now()
		require.NoError(t, own.Close())
		require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)

		_, err = given.TryAcquire(t.Context(), "b", time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		begin = time.Now()
		require.ErrorContains(t, given.Close(), "node 0")
		require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)
	})
}

// stuckConn never comes back from Read, and complains about a second Close like a TCP connection.
type stuckConn struct {
	net.Conn
	over   chan struct{}
	closed atomic.Bool
}

func (c *stuckConn) Read([]byte) (int, error) {
	<-c.over
	return 0, io.EOF
}

func (c *stuckConn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	return c.Conn.Close()
}

func TestCloseDoesNotTellThatAConnectionIsClosedAlready(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		over := make(chan struct{})
		defer close(over)
		client := redis.NewClient(&redis.Options{
			Addr: w.Nodes[0].Addr,
			Dialer: func(context.Context, string, string) (net.Conn, error) {
				here, there := net.Pipe()
				go func() { _, _ = io.Copy(io.Discard, there) }()
				return &stuckConn{Conn: here, over: over}, nil
			},
		})
		defer func() { _ = client.Close() }()
		l, err := w.New([]redis.UniversalClient{client})
		require.NoError(t, err)
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, l.Close())
	})
}

func TestCloseEndsAttemptsUnderWayAtOnce(t *testing.T) {
	for name, call := range map[string]func(l *redlock.Locker, token string) error{
		"TryAcquire": func(l *redlock.Locker, _ string) error {
			_, err := l.TryAcquire(context.Background(), "other", time.Minute)
			return err
		},
		"Acquire": func(l *redlock.Locker, _ string) error {
			_, err := l.Acquire(context.Background(), "other", time.Minute)
			return err
		},
		"Resume": func(l *redlock.Locker, token string) error {
			_, err := l.Resume(context.Background(), "orders", token, time.Minute)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithNodeTimeout(10 * time.Second))
				k := w.Hold(l, "orders", time.Minute)
				for _, f := range w.Nodes {
					f.Delay(4 * time.Second)
				}
				var took time.Duration
				begin := time.Now()
				calling := world.Go(func() error {
					err := call(l, k.Token())
					took = time.Since(begin)
					return err
				})
				time.Sleep(10 * time.Millisecond)
				closing := world.Go(l.Close)
				require.ErrorIs(t, <-calling, redlock.ErrClosed)
				require.Equal(t, 10*time.Millisecond, took)
				require.NoError(t, <-closing)
				w.RequireNoKey("other")
			})
		})
	}
}

func TestAReleaseUnderWayIsNotCutShortByClose(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		for _, f := range w.Nodes {
			f.Delay(100 * time.Millisecond)
		}
		releasing := world.Go(func() error { return k.Release(t.Context()) })
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, l.Close())
		require.NoError(t, <-releasing)
		w.RequireNoKey("orders")
	})
}

// Each function of Trace closes the locker when it is called for the first time.
func TestClosingInAFunctionOfTraceDoesNotHangAndBlamesNoNode(t *testing.T) {
	for _, name := range []string{
		"AttemptDone", "Waiting", "Waited", "Renewed", "automatic", "failing", "Lost", "Released", "NodeDone", "NodeDown", "NodeUp", "DebtPaid", "VoteWithheld",
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				var l *redlock.Locker
				var armed, called atomic.Bool
				closes := func(in string) {
					if in != name || !armed.Load() || !called.CompareAndSwap(false, true) {
						return
					}
					begin := time.Now()
					require.NoError(t, l.Close())
					require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)
				}
				l = w.Open(redlock.WithTrace(&redlock.Trace{
					AttemptDone:  func(context.Context, redlock.AttemptInfo) { closes("AttemptDone") },
					Waiting:      func(context.Context, redlock.WaitInfo) { closes("Waiting") },
					Waited:       func(context.Context, redlock.WaitedInfo) { closes("Waited") },
					Renewed:      func(_ context.Context, i redlock.RenewalInfo) { closes(renewalName(i)) },
					Lost:         func(context.Context, string, error) { closes("Lost") },
					Released:     func(context.Context, redlock.ReleaseInfo) { closes("Released") },
					NodeDone:     func(redlock.NodeInfo) { closes("NodeDone") },
					NodeDown:     func(string, error) { closes("NodeDown") },
					NodeUp:       func(string, time.Duration) { closes("NodeUp") },
					DebtPaid:     func(string, string) { closes("DebtPaid") },
					VoteWithheld: func(string, string, error) { closes("VoteWithheld") },
				}))
				auto := w.Hold(l, "auto", 10*time.Second, redlock.AutoRenew())
				k := w.Hold(l, "orders", time.Minute)
				armed.Store(true)
				eventful(w, l, k)
				require.True(t, called.Load(), "the function was called")
				require.Error(t, auto.Err())
			})
		})
	}
}

func renewalName(i redlock.RenewalInfo) string {
	switch {
	case i.Key != "auto":
		return "Renewed"
	case i.Err != nil:
		return "failing"
	default:
		return "automatic"
	}
}

// eventful brings about something of every kind that Trace tells, and the end of a lock by its ttl.
func eventful(w *world.World, l *redlock.Locker, k *redlock.Lock) {
	ctx := w.T.Context()
	_ = k.Renew(ctx, time.Minute)
	_, _ = l.Acquire(ctx, "auto", time.Second) // waits in vain
	time.Sleep(6 * time.Second)
	w.Nodes[0].Hang() // through the release, which it owes from then on
	_ = k.Release(ctx)
	time.Sleep(time.Second)
	w.Nodes[0].Resume()
	w.Nodes[1].Stop()
	w.Nodes[1].StartEmpty()
	time.Sleep(3 * time.Second)
	_, _ = l.TryAcquire(ctx, "more", time.Minute)
	time.Sleep(time.Second)
	_, _ = l.TryAcquire(ctx, "other", time.Minute)
	for _, f := range w.Nodes {
		f.Refuse(fakenode.ErrRefused)
	}
	time.Sleep(11 * time.Second) // the lock that renews itself is lost
}

func TestCloseSendsAllReleasesThatAreOwed(t *testing.T) {
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const many = 1000
		l := w.Open()
		var locks []*redlock.Lock
		for i := range many {
			locks = append(locks, w.Hold(l, fmt.Sprint("order", i), time.Hour))
		}
		time.Sleep(10 * time.Millisecond)
		w.Nodes[2].Hang()
		for _, k := range locks[:10] {
			_ = k.Release(t.Context())
		}
		time.Sleep(5 * time.Second) // it is known to be down
		for _, k := range locks[10:] {
			require.NoError(t, k.Release(t.Context()))
		}
		require.GreaterOrEqual(t, l.Stats().Nodes[2].Debts, many-10)
		w.Nodes[2].Resume()
		require.NoError(t, l.Close())
		time.Sleep(time.Second)
		for i := range many {
			w.RequireNoKey(fmt.Sprint("order", i))
		}
	})
}

func TestCloseNamesANodeThatHangsWhenItIsPaidWhatIsOwed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenHidden() // whose clients sit out a hang for 5 s
		time.Sleep(time.Second)
		seam.LayersOf(l).Nodes.Node(1).OweAgain(node.Debt{Key: "orders", Token: "me"})
		w.Nodes[1].Hang()
		require.ErrorContains(t, l.Close(), "node 1")
	})
}

func TestAClosedLockerIsForgottenByItsClients(t *testing.T) {
	f := world.NewNode(t, 0)
	client := redis.NewClient(&redis.Options{Addr: f.Addr, Dialer: f.Dial})
	t.Cleanup(func() { f.End() })
	defer func() { _ = client.Close() }()
	var gone weak.Pointer[nodeset.Node]
	for range 2 {
		func() {
			l, err := redlock.New([]redis.UniversalClient{client})
			require.NoError(t, err)
			n := seam.LayersOf(l).Nodes.Node(0)
			require.Eventually(t, n.Introduced, time.Minute, time.Millisecond)
			gone = weak.Make(n)
			require.NoError(t, l.Close())
		}()
		require.Eventually(t, func() bool { runtime.GC(); return gone.Value() == nil }, 5*time.Second, 10*time.Millisecond,
			"the client keeps the node of a closed locker, with all that it points to")
	}
}

func TestConnectionsThatBreakDuringCloseDropNoRelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Millisecond)
		defer cancel()
		_, err := l.TryAcquire(ctx, "orders", time.Minute)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		time.AfterFunc(5*time.Millisecond, func() { w.Each((*world.Node).Cut) })
		require.NoError(t, l.Close())
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

// The server is busy during the Release. Close sends the owed release, and the connection breaks before the server has run it.
func TestCloseSendsAnOwedReleaseAgainIfItsConnectionBreaks(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, n := w.Open(), w.Nodes[0]
		k := w.Hold(l, "orders", time.Minute)
		refuse(n, "EVAL", "BUSY")
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		var hasBroken atomic.Bool
		n.Answer(func(_ *server.Peer, command string) bool {
			breaks := strings.Contains(command, k.Token()) && !hasBroken.Swap(true)
			if breaks {
				n.Cut()
			}
			return breaks
		})
		require.NoError(t, l.Close())
		require.True(t, hasBroken.Load())
		w.RequireNoKey("orders")
	})
}

func TestAClosedLockerRunsNoTimers(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var readings atomic.Int32
		l := w.OpenWithClock(func() clock.Instant { readings.Add(1); return world.Now() })
		w.Hold(l, "orders", time.Minute)
		require.NoError(t, l.Close())
		time.Sleep(20 * time.Millisecond) // the last beat of the pulse
		readings.Store(0)
		time.Sleep(2 * time.Minute)
		require.Zero(t, readings.Load())
	})
}

func TestCloseEndsRunningRenewalsAsLostAndWaitsForThem(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var lost atomic.Int32
		l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, info redlock.RenewalInfo) {
			time.Sleep(190 * time.Millisecond)
			if errors.Is(info.Err, redlock.ErrLost) {
				lost.Add(1)
			}
		}}))
		for i := range 50 {
			w.Hold(l, fmt.Sprint(i), time.Second, redlock.AutoRenew())
		}
		w.Each((*world.Node).Mute)
		time.Sleep(510 * time.Millisecond)
		time.AfterFunc(time.Millisecond, func() { w.Each((*world.Node).Resume) })
		require.NoError(t, l.Close())
		require.EqualValues(t, 50, lost.Load())
	})
}

func TestCloseAwaitsTheReportsOfLossesWithinItsLimit(t *testing.T) {
	for slowness, want := range map[time.Duration]time.Duration{
		50 * time.Millisecond: 50 * time.Millisecond, time.Minute: 4 * world.DefaultNodeTimeout,
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithTrace(&redlock.Trace{Lost: func(context.Context, string, error) { time.Sleep(slowness) }}))
			w.Hold(l, "orders", time.Minute)
			begin := time.Now()
			require.NoError(t, l.Close())
			require.WithinRange(t, time.Now(), begin.Add(want), begin.Add(want+time.Millisecond))
			time.Sleep(slowness)
		})
	}
}

func TestCloseEndsTheSubscriptionOfAFormerWaiterAtOnce(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		for _, l := range []*redlock.Locker{w.Open(), w.OpenHidden()} {
			held := w.Hold(w.Open(), "orders", time.Minute)
			waiter := w.StartWaiting(l, "orders")
			require.NoError(t, held.Release(t.Context()))
			time.Sleep(10 * time.Millisecond)
			require.NoError(t, waiter.Granted(t).Release(t.Context()))
			begin := time.Now()
			require.NoError(t, l.Close())
			require.Less(t, time.Since(begin), 10*time.Millisecond)
		}
	})
}
