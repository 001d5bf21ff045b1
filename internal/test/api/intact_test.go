package api

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

const intactKey = "redlock-greeting-intact"

func declare(f *world.Node) { f.Store(intactKey, f.Code(), 0) }

func requirePause(t *testing.T, l *redlock.Locker, opts ...redlock.AcquireOption) error {
	t.Helper()
	_, err := l.TryAcquire(t.Context(), "orders", time.Hour, opts...)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	return err
}

func TestEachKindOfCallGetsItsLockTwoSecondsAfterTheStartOfDeclaredNodes(t *testing.T) {
	for name, opts := range map[string][]redlock.AcquireOption{
		"plain": nil, "permit": {redlock.Permits(3)}, "reader": {redlock.Shared()}, "hold": {redlock.MinHold(time.Hour)},
	} {
		for call, c := range shortCalls {
			t.Run(name+"/"+call, func(t *testing.T) {
				runYoung(t, 3, func(t *testing.T, w *world.World) {
					w.Each(declare)
					begin := time.Now()
					_, err := c.acquire(w.OpenNow(), t.Context(), "orders", time.Hour, opts...)
					require.NoError(t, err)
					requireTook(t, 2*time.Second, begin)
				})
			})
		}
	}
}

func TestAQuorumMustBeDeclaredAndEachNodeByItsOwnCode(t *testing.T) {
	runYoung(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each(func(f *world.Node) { f.Store(intactKey, w.Nodes[0].Code(), 0) })
		time.Sleep(5 * time.Second)
		err := requirePause(t, l)
		require.NotContains(t, err.Error(), w.Nodes[0].Code(), "it is declared")
		require.ErrorContains(t, err, w.Nodes[1].Code()+","+w.Nodes[2].Code())

		declare(w.Nodes[2])
		time.Sleep(250 * time.Millisecond)
		w.Hold(l, "orders", time.Hour)
	})
}

func TestADeclarationEndsWithTheRunOfItsNode(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		node, l := w.Nodes[0], w.Open()
		declare(node)
		w.Hold(l, "first", time.Hour)
		former := node.Code()
		node.RestartEmpty()
		node.Store(intactKey, former, 0) // as from a snapshot
		time.Sleep(5 * time.Second)
		_ = requirePause(t, l)
		_ = requirePause(t, w.Open())

		declare(node)
		time.Sleep(250 * time.Millisecond)
		w.Hold(l, "orders", time.Hour)
	})
}

// Two of three nodes restart empty, and the holder cannot restore its key there for 4 s. The third keeps rivals waiting for
// the pause, unless the two are declared.
func TestALateHolderLosesItsLockOnlyIfTheNodesWereDeclared(t *testing.T) {
	for name, test := range map[string]struct {
		hinder, admit func(f *world.Node)
		worksOn       time.Duration
	}{
		"cut off":           {func(f *world.Node) { f.Refuse(fakenode.ErrRefused) }, func(f *world.Node) { f.Refuse(nil) }, time.Second},
		"its restores fail": {func(f *world.Node) { failContaining(f, "job", "ERR no") }, func(f *world.Node) { f.Fail(nil) }, time.Second},
		"its release waits": {func(f *world.Node) { f.Hang(); f.Cut() }, (*world.Node).Resume, 0},
	} {
		for isDeclared, want := range map[bool]error{false: nil, true: redlock.ErrLost} {
			t.Run(fmt.Sprint(name, "/", isDeclared), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					k := w.Hold(w.Open(redlock.WithNodeTimeout(time.Minute)), "job", time.Hour)
					for _, f := range w.Nodes[:2] {
						time.Sleep(time.Second + time.Millisecond)
						f.MoveSilently()
						test.hinder(f)
					}
					time.Sleep(3 * time.Second)
					if isDeclared {
						declare(w.Nodes[0])
						declare(w.Nodes[1])
					}
					time.Sleep(time.Second)
					time.AfterFunc(time.Millisecond, func() { test.admit(w.Nodes[0]); test.admit(w.Nodes[1]) })
					time.Sleep(test.worksOn)
					require.ErrorIs(t, k.Release(t.Context()), want)
				})
			})
		}
	}
}

// restartUnseen restarts a node without its keys, 5 s from now, and returns when it is too late to restore them. The node refuses
// connections until the test ends that.
func restartUnseen(f *world.Node) {
	time.Sleep(5 * time.Second)
	f.MoveSilently()
	f.Refuse(fakenode.ErrRefused)
	time.Sleep(3 * time.Second)
}

func TestALateRestoreWhoseReplyIsLostCostsTheLockOnlyOnDeclaredNodes(t *testing.T) {
	for isDeclared, want := range map[bool]error{false: nil, true: redlock.ErrLost} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "job", time.Hour)
			for _, f := range w.Nodes[:2] {
				var isCut atomic.Bool
				f.Delay(2 * time.Millisecond)
				f.Intercept(func(_ *server.Peer, args []string) bool {
					if args[0] == "GET" && args[1] == intactKey && !isCut.Swap(true) {
						f.Mute()
						time.AfterFunc(20*time.Millisecond, func() { f.Cut(); f.Resume() })
					}
					return false
				})
				restartUnseen(f)
				if isDeclared {
					declare(f)
				}
				f.Refuse(nil)
			}
			time.Sleep(5 * time.Second)
			require.ErrorIs(t, k.Err(), want)
		})
	}
}

func TestALateHolderKeepsItsLockOnDeclaredNodesThatHaveKeptItsKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Hour)
		for _, f := range w.Nodes[:2] {
			restartUnseen(f)
			f.Store("job", k.Token(), time.Hour) // as from its disk
			declare(f)
			f.Refuse(nil)
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestAReleaseSaysWhyADeclaredNodeThatHasItsTokenDoesNotConfirmIt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Hour)
		restartUnseen(w.Nodes[0])
		declare(w.Nodes[0])
		w.Nodes[0].Refuse(nil)
		time.Sleep(5 * time.Second)
		w.Nodes[1].Server().Del("job")
		require.ErrorContains(t, k.Release(t.Context()), "for a time after a restart")
	})
}

func TestAnEarlierLateRestoreDoesNotHideThatAKeyIsMissingOnDeclaredNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Hour)
		restartUnseen(w.Nodes[0])
		w.Nodes[0].Refuse(nil)
		for _, f := range w.Nodes[:2] {
			restartUnseen(f)
			failContaining(f, "job", "ERR no")
			declare(f)
			f.Refuse(nil)
		}
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestADeclarationAfterALateRestoreCostsNoLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "job", time.Hour)
		for _, f := range w.Nodes[:2] {
			restartUnseen(f)
			f.Refuse(nil)
		}
		time.Sleep(5 * time.Second)
		w.Each(declare)
		w.Hold(l, "orders", time.Hour) // so that the Locker reads the declarations
		require.NoError(t, k.Release(t.Context()))
	})
}

// tellReplication makes a node answer INFO with these lines about replication, and with its uptime since started.
func tellReplication(f *world.Node, started time.Time, lines string) {
	f.Answer(func(c *server.Peer, command string) bool {
		if command != "INFO" && command != "INFO replication" {
			return false
		}
		c.WriteBulk(fmt.Sprintf("uptime_in_seconds:%d\r\nrole:master\r\n%s", int(time.Since(started).Seconds()), lines))
		return true
	})
}

func TestAnotherCodeInTheSameRunEndsADeclaration(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		node, l := w.Nodes[0], w.Open()
		declare(node)
		w.Hold(l, "first", time.Hour)
		tellReplication(node, time.Now(), "master_replid:1234567890\r\n")
		time.Sleep(11 * time.Second)
		require.ErrorContains(t, requirePause(t, l), " 12345678 ")

		tellReplication(node, time.Now(), "master_replid:abcdef0123\r\n")
		time.Sleep(time.Second)
		require.ErrorContains(t, requirePause(t, l), " abcdef01 ", "in a pause, the code is at most a second old")
	})
}

func TestAServerWhoseReplicationIDIsZeroCannotBeDeclared(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		tellReplication(w.Nodes[0], time.Now(), "master_replid:0000000000\r\n")
		w.Nodes[0].Store(intactKey, "0000000000", 0)
		time.Sleep(5 * time.Second)
		require.NotContains(t, requirePause(t, w.Open()).Error(), intactKey)
	})
}

func TestCallsThatAreWaitingNoticeADeclaration(t *testing.T) {
	for name, ttl := range map[string]time.Duration{"in the first wait": pauseTTL, "in a long pause": time.Hour} {
		t.Run(name, func(t *testing.T) {
			runYoung(t, 1, func(t *testing.T, w *world.World) {
				time.AfterFunc(5*time.Second, func() { declare(w.Nodes[0]) })
				begin := time.Now()
				_, err := w.OpenNow().Acquire(t.Context(), "orders", ttl, redlock.WaitForever())
				require.NoError(t, err)
				require.WithinRange(t, time.Now(), begin.Add(5*time.Second), begin.Add(6*time.Second))
			})
		})
	}
}

func TestUnderGuardStrictADeclarationCoversHoldsButNoCallWaits(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		declare(w.Nodes[0])
		l, begin := w.Open(redlock.WithRestartGuard(redlock.GuardStrict)), time.Now()
		_ = requirePause(t, l)
		requireTook(t, 0, begin)
		time.Sleep(2 * time.Second)
		w.Hold(l, "orders", time.Second, redlock.MinHold(24*time.Hour))
	})
}

func TestRefusedCallsShareOneReadingAndNodesThatVoteGetNone(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		node, l := w.Nodes[0], w.Open()
		time.Sleep(5 * time.Second)
		node.Record()
		var calls sync.WaitGroup
		for range 5000 {
			calls.Go(func() { _, _ = l.TryAcquire(context.Background(), "orders", time.Hour) })
			time.Sleep(200 * time.Microsecond)
		}
		calls.Wait()
		require.Len(t, node.Commands("GET "+intactKey), 4)

		node.Record()
		w.Hold(l, "short", time.Second)
		_, err := l.TryAcquire(t.Context(), "short", time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Empty(t, node.Commands(intactKey))
	})
}

func TestAHolderReadsNoDeclarationUnlessItIsLateForARestart(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		n := w.Nodes[0]
		n.Record()
		w.Hold(w.Open(), "job", time.Hour)
		time.Sleep(5 * time.Second)
		n.RestartEmpty()
		time.Sleep(5 * time.Second)
		require.NotEmpty(t, n.Value("job"))
		require.Empty(t, n.Commands(intactKey))
	})
}

func TestAUserWhoMayNotReadTheDeclarationIsToldTheKey(t *testing.T) {
	runYoung(t, 1, func(t *testing.T, w *world.World) {
		node := w.Nodes[0]
		node.Store("my app:"+intactKey, node.Code(), 0)
		node.FailPrefix("GET my app:"+intactKey, "NOPERM no permissions to access a key")
		l := w.Open(redlock.WithKeyPrefix("my app:"))
		for range 20 {
			time.Sleep(time.Second)
			err := requirePause(t, l)
			require.ErrorContains(t, err, "SET 'my app:"+intactKey+"' "+node.Code())
			require.ErrorContains(t, err, "after you have allowed this user the key my app:"+intactKey)
			require.NoError(t, l.Stats().Nodes[0].Err, "it is no fault of the node")
		}
		node.Fail(nil)
		time.Sleep(time.Second)
		w.Hold(l, "orders", time.Hour)
	})
}

func TestTheLogLineOfALongPauseHasALineThatSurvivesTheLog(t *testing.T) {
	runYoung(t, 2, func(t *testing.T, w *world.World) {
		var log strings.Builder
		l := w.Open(redlock.WithLogger(slog.New(slog.NewJSONHandler(&log, nil))))
		_, err := l.Acquire(t.Context(), "orders", time.Hour, redlock.Wait(time.Minute))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NoError(t, l.Close())
		require.Contains(t, log.String(), "redis-cli SET "+intactKey+" '"+w.Nodes[0].Code()+","+w.Nodes[1].Code()+"' on each")
	})
}

// openMovable returns a Locker whose only address leads to the first node, and a function that makes it lead to another.
func openMovable(w *world.World) (l *redlock.Locker, moveTo func(i int)) {
	l, switchTo := openSwitchable(w, plainClientOf)
	return l, func(i int) {
		switchTo(i)
		time.Sleep(15 * time.Second)
	}
}

// openSwitchable is openMovable for any client, and its function returns at the instant of the change.
func openSwitchable(w *world.World, clientOf func(world.Endpoint) redis.UniversalClient) (l *redlock.Locker, switchTo func(i int)) {
	var present atomic.Int32
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		return w.Nodes[present.Load()].Dial(ctx, network, addr)
	}
	client := clientOf(world.Endpoint{Addr: w.Nodes[0].Addr, Dial: dial})
	w.T.Cleanup(func() { _ = client.Close() })
	l = w.OpenClients([]redis.UniversalClient{client}, unlogged, world.WithClocks(world.Now, time.Now))
	return l, func(i int) {
		time.Sleep(20 * time.Second) // so that the Locker has heard the former server since the other has started
		w.Nodes[present.Swap(int32(i))].Cut()
	}
}

func plainClientOf(e world.Endpoint) redis.UniversalClient {
	return redis.NewClient(&redis.Options{Addr: e.Addr, Dialer: e.Dial})
}

func TestADeclarationCountsAfterAChangeOfServerOnlyIfItCanConcernThatChange(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(w *world.World, moveTo func(int))
		counts  bool
	}{
		"an old server": {prepare: func(*world.World, func(int)) {}},
		"a fresh server": {counts: true, prepare: func(w *world.World, _ func(int)) {
			w.Nodes[1].RestartEmpty()
		}},
		"a fresh server that returns": {prepare: func(w *world.World, moveTo func(int)) {
			w.Nodes[1].RestartEmpty()
			moveTo(1)
			moveTo(0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				l, moveTo := openMovable(w)
				c.prepare(w, moveTo)
				declare(w.Nodes[1])
				moveTo(1)
				if c.counts {
					w.Hold(l, "orders", time.Hour)
				} else {
					require.NotContains(t, requirePause(t, l).Error(), intactKey, "a declaration would not help")
				}
			})
		})
	}
}
