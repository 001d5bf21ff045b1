package api

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// lockCalls are the calls of a lock that is held, and acquires of other keys.
var lockCalls = map[string]func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, ttl time.Duration) error{
	"acquire": func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, ttl time.Duration) error {
		free, err := l.TryAcquire(ctx, k.Key()+"-free", ttl)
		if err != nil {
			return err
		}
		return free.Release(ctx)
	},
	"renew": func(ctx context.Context, _ *redlock.Locker, k *redlock.Lock, ttl time.Duration) error {
		return k.Renew(ctx, ttl)
	},
	"release": func(ctx context.Context, _ *redlock.Locker, k *redlock.Lock, _ time.Duration) error {
		return k.Release(ctx)
	},
	"resume": func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, ttl time.Duration) error {
		heir, err := l.Resume(ctx, k.Key(), k.Token(), ttl)
		if err != nil {
			return err
		}
		return heir.Release(ctx)
	},
	"inspect": func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, _ time.Duration) error {
		s, err := l.Inspect(ctx, k.Key())
		if err != nil {
			return err
		}
		for _, n := range s.Nodes {
			if n.Token != k.Token() {
				return fmt.Errorf("%s told %q: %w", n.Node, n.Token, n.Err)
			}
		}
		return nil
	},
}

// stall makes the next 300 ms of the process pass as if it had been stopped in them: to its timers
// they are the last of half a second, and no time of the pulse.
func stall(s *world.Machine) {
	time.AfterFunc(25*time.Millisecond, func() { s.SetSlept(300 * time.Millisecond) })
	time.AfterFunc(36*time.Millisecond, func() { s.SetSlept(0) })
}

// The nodes answer after 350 ms, of which the process was stopped for 300.
func TestNoCallBlamesTheNodesForTheSilenceOfItsOwnProcess(t *testing.T) {
	calls := map[string]func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, ttl time.Duration) error{
		"check": func(ctx context.Context, l *redlock.Locker, _ *redlock.Lock, _ time.Duration) error {
			r, err := l.Check(ctx)
			if err != nil {
				return err
			}
			for _, n := range r.Nodes {
				if n.Err != nil {
					return n.Err
				}
			}
			return nil
		},
	}
	for name, call := range lockCalls {
		calls[name] = call
	}
	for name, call := range calls {
		for _, stalls := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", stalls ", stalls), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					machine := &world.Machine{}
					l := w.OpenWithClock(machine.Now)
					time.Sleep(3 * time.Millisecond)
					k := w.Hold(l, "orders", time.Minute)
					time.Sleep(5 * time.Second)
					w.Each(func(f *world.Node) { f.Delay(350 * time.Millisecond) })
					if stalls {
						stall(machine)
					}
					time.AfterFunc(400*time.Millisecond, func() {
						w.Each(func(f *world.Node) { f.Delay(time.Millisecond) })
					})
					err := call(t.Context(), l, k, time.Minute)
					if stalls {
						require.NoError(t, err)
						for _, n := range l.Stats().Nodes {
							require.True(t, n.Up)
						}
					} else {
						require.ErrorContains(t, err, "no answer within 200ms")
					}
				})
			})
		}
	}
}

// waysToBreak are what happens to connections while nobody uses them.
var waysToBreak = map[string]func(f *world.Node){"cut": (*world.Node).Cut, "forgotten": (*world.Node).Deafen}

func TestConnectionsThatDiedWhileIdleFailNoCall(t *testing.T) {
	for name, open := range bothEngines {
		for way, breakAll := range waysToBreak {
			if name == "New, hidden" && way == "forgotten" {
				continue // its pool may hand out one dead connection after the other
			}
			for call, do := range lockCalls {
				t.Run(fmt.Sprint(name, ", ", way, ", ", call), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						l := open(w)
						for i := range 2 {
							key := fmt.Sprint("k", i)
							k := w.Hold(l, key, time.Minute)
							time.Sleep(4 * time.Second)
							w.Each(breakAll)
							require.NoError(t, do(t.Context(), l, k, time.Minute))
							if k.Err() == nil {
								require.NoError(t, k.Release(t.Context()))
							}
							time.Sleep(time.Second)
							w.RequireNoKey(key)
						}
					})
				})
			}
		}
	}
}

// At first the machine was busy, and a round trip took long. Now it is short, but nobody has measured it.
func TestAConnectionThatDiedAfterABusyTimeFailsNoCall(t *testing.T) {
	for _, idle := range []time.Duration{0, time.Second, 4 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Each(func(f *world.Node) { f.Delay(80 * time.Millisecond) })
			for range 30 {
				require.NoError(t, w.Hold(l, "stock", time.Minute).Release(t.Context()))
			}
			w.Each(func(f *world.Node) { f.Delay(0) })
			time.Sleep(idle)
			w.Each((*world.Node).Deafen)
			w.Hold(l, "orders", time.Minute)
		})
	}
}

func TestConnectionsThatDieAgainAndAgainFailNoCall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for range 5 {
			w.Each((*world.Node).Deafen)
			require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
			time.Sleep(300 * time.Millisecond)
		}
	})
}

// The nodes execute a command and their replies are lost, as by CLIENT KILL. A renewal on a quorum
// may be told as failed, since a copy that was executed before may have healed the keys; the next
// one counts.
func TestAConnectionThatBreaksWithinACallFailsNoCall(t *testing.T) {
	for name, open := range bothEngines {
		for call, do := range lockCalls {
			for nodes := 1; nodes <= 3; nodes++ {
				t.Run(fmt.Sprint(name, ", ", call, ", nodes ", nodes), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						l := open(w)
						k := w.Hold(l, "orders", time.Minute)
						time.Sleep(4 * time.Second)
						for _, f := range w.Nodes[:nodes] {
							cutOnce(f)
						}
						err := do(t.Context(), l, k, time.Minute)
						require.NoError(t, err)
						time.Sleep(50 * time.Millisecond)
						if k.Err() == nil {
							require.Equal(t, 3, w.Count("orders", k.Token()))
							require.NoError(t, k.Release(t.Context()))
						}
						time.Sleep(time.Second)
						w.RequireNoKey("orders")
						w.RequireNoKey("orders-free")
					})
				})
			}
		}
	}
}

// cutOnce breaks all connections when the next command is there, which is executed all the same.
func cutOnce(f *world.Node) {
	struck := false
	f.Fail(func(command string) string {
		if !struck && command != "PING" && command != "INFO server" {
			struck = true
			f.Cut()
		}
		return ""
	})
}

// One of the nodes dies with a call on its way to it, and is back, empty, before the node timeout.
func TestAServerThatRestartsWithinACallFailsNoCall(t *testing.T) {
	for name, open := range bothEngines {
		for call, do := range lockCalls {
			t.Run(fmt.Sprint(name, ", ", call), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l := open(w)
					k := w.Hold(l, "orders", time.Minute)
					time.Sleep(4 * time.Second)
					w.Nodes[0].Delay(20 * time.Millisecond)
					time.AfterFunc(15*time.Millisecond, w.Nodes[0].Stop)
					time.AfterFunc(60*time.Millisecond, w.Nodes[0].StartEmpty)
					err := do(t.Context(), l, k, time.Minute)
					if call == "inspect" {
						require.ErrorContains(t, err, `told ""`, "the node that forgot")
						err = nil
					}
					require.NoError(t, err)
					time.Sleep(3 * time.Second)
					if k.Err() == nil {
						require.NoError(t, k.Renew(t.Context(), time.Minute), "which heals the key")
						require.Eventually(t, func() bool { return w.Count("orders", k.Token()) == 3 }, time.Second, time.Millisecond)
						require.NoError(t, k.Release(t.Context()))
					}
					time.Sleep(time.Second)
					w.RequireNoKey("orders")
					w.RequireNoKey("orders-free")
				})
			})
		}
	}
}

// Both copies are executed. The second one finds its token, and neither makes nor takes a number of
// its own.
func TestRepeatedAcquireHasItsFenceOnAQuorum(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		time.Sleep(4 * time.Second)
		w.Each(cutOnce)
		first := w.Hold(l, "orders", time.Minute)
		time.Sleep(50 * time.Millisecond)
		require.GreaterOrEqual(t, w.Count(fenceName("orders"), fmt.Sprint(first.Fence())), 2)
		require.NoError(t, first.Release(t.Context()))
		next := w.Hold(l, "orders", time.Minute)
		require.Greater(t, next.Fence(), first.Fence())
	})
}

// All three restarted, one after the other, while the locker had nothing to do. It has noticed
// each, so the window was over long before the next call. A node that cannot say who it is when it
// is connected is asked again.
func TestNodesRestartedOneByOneServeAnIdleLockerAtOnce(t *testing.T) {
	const ttl = 5 * time.Second
	for name, open := range bothEngines {
		for _, tells := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", tells at once ", tells), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					l := open(w)
					require.NoError(t, w.Hold(l, "nightly", ttl).Release(t.Context()))
					time.Sleep(time.Minute)
					for _, f := range w.Nodes {
						f.Stop()
						time.Sleep(500 * time.Millisecond)
						f.StartEmpty()
						if !tells {
							silentFor(f, 3*time.Second)
						}
						time.Sleep(2 * time.Second)
					}
					time.Sleep(20 * time.Second)
					for _, n := range l.Stats().Nodes {
						require.Equal(t, 1, n.Restarts, "%s", n.Node)
					}
					begin := time.Now()
					require.NoError(t, w.Hold(l, "nightly", ttl).Release(t.Context()))
					require.Less(t, time.Since(begin), 10*time.Millisecond)
				})
			})
		}
	}
}

// silentFor keeps the node from telling its run_id for a while.
func silentFor(f *world.Node, d time.Duration) {
	tell := func(runID string) (before string) {
		before = f.RunID()
		f.SetRunID(runID)
		return before
	}
	runID := tell("")
	time.AfterFunc(d, func() { tell(runID) })
}

// Two addresses lead to other servers from one moment to the next, and the old connections are
// forgotten.
func TestAddressesThatLeadToOtherServersGrantNoHeldKey(t *testing.T) {
	for name, open := range bothEngines {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				holder, other := w.Open(), open(w)
				require.NoError(t, w.Hold(other, "warm", time.Minute).Release(t.Context()))
				k := w.Hold(holder, "orders", time.Minute)
				time.Sleep(4 * time.Second)
				for _, f := range w.Nodes[:2] {
					f.Move()
				}
				for k.Validity() > 0 {
					_, err := other.TryAcquire(t.Context(), "orders", time.Minute)
					require.Error(t, err, "granted while the first lock is valid for %v", k.Validity())
					time.Sleep(time.Second)
				}
			})
		})
	}
}

// The wake-up of the release goes to a connection that was forgotten: the waiter tries again after
// a back-off step.
func TestASubscriptionThatWasForgottenCostsABackoffStepAndIsMadeAnew(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		gate := w.GateOf(l, "orders")
		for round, most := range []time.Duration{defaultBackoffMax + 100*time.Millisecond, world.HandoverTime} {
			k := w.Hold(holder, "orders", time.Hour)
			next := w.StartWaiting(l, "orders")
			if round == 0 {
				gate.Deafen()
			}
			time.Sleep(20 * time.Millisecond)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			k = next.Granted(t)
			require.LessOrEqual(t, next.At.Sub(released), most)
			again := w.StartWaiting(holder, "orders")
			time.Sleep(3 * remote.ListenPeriod) // waiters keep the listeners up, which find out meanwhile
			require.NoError(t, k.Release(t.Context()))
			require.NoError(t, again.Granted(t).Release(t.Context()))
		}
	})
}

// cycleKeys acquires and releases keys of its own for a while, and returns how many times.
func cycleKeys(w *world.World, l *redlock.Locker, callers int, d time.Duration) (cycles, failed int) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	end := time.Now().Add(d)
	for i := range callers {
		wg.Go(func() {
			for j := 0; time.Now().Before(end); j++ {
				k, err := l.TryAcquire(w.T.Context(), fmt.Sprint("own", i), 10*time.Second)
				if err == nil {
					err = k.Release(w.T.Context())
				} else {
					time.Sleep(20 * time.Millisecond)
				}
				mu.Lock()
				if err == nil {
					cycles++
				} else {
					failed++
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return cycles, failed
}

// A node that cannot keep up answers all the time, so it never counts as down. Its backlog is on the
// connection, or in the queue if the client carries one pipeline at a time.
func TestASlowNodeCostsABoundedQueue(t *testing.T) {
	long.Test(t)
	const callers, roundTrip, timeout, lasts = 24, 5 * time.Millisecond, 200 * time.Millisecond, 2 * time.Second
	t.Run("on the connection", func(t *testing.T) {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l, slow := w.Open(redlock.WithNodeTimeout(timeout)), w.Nodes[0]
			w.Each(func(f *world.Node) { f.Delay(roundTrip) })
			slow.Up.Limit(100_000) // about a quarter of what the callers send
			_, failed := cycleKeys(w, l, callers, lasts)
			require.Zero(t, failed)
			slow.Record()
			time.Sleep(10 * lasts)
			backlog := len(slow.Commands("SET own"))
			require.Positive(t, backlog, "the node has kept up")
			require.LessOrEqual(t, backlog, callers*int(timeout/(2*roundTrip)), "the acquires of one node timeout")
		})
	})
	t.Run("in the queue", func(t *testing.T) {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l, slow := w.OpenHidden(), 0
			if w.GateOf(l, "orders") == w.Nodes[slow] { // a gate gets every release
				slow++
			}
			w.Nodes[slow].Delay(150 * time.Millisecond)
			w.Hold(l, "sent", time.Minute)
			w.Hold(l, "queued", time.Minute) // withdrawn calls at the head of the queue would leave anyway
			longest := 0
			for range 300 {
				require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
				longest = max(longest, l.Stats().Nodes[slow].Queued)
			}
			require.Greater(t, longest, 1, "the node has kept up")
			require.LessOrEqual(t, longest, 64, "the length at which withdrawn calls are purged")
		})
	})
}

func TestASlowGateStarvesNobody(t *testing.T) {
	long.Test(t)
	for _, away := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				const callers = 24
				l, other := w.Open(), w.Open()
				w.Each(func(f *world.Node) { f.Delay(5 * time.Millisecond) })
				slow := w.Nodes[0]
				slow.Delay(away)
				var wg sync.WaitGroup
				ended := make(chan struct{})
				wg.Go(func() {
					defer close(ended)
					cycles, failed := cycleKeys(w, l, callers, 2*time.Second)
					t.Logf("%d cycles", cycles)
					require.Zero(t, failed)
					require.Greater(t, cycles, callers*2000/12/2, "half of what the quick nodes alone allow")
				})
				for i, keys := 0, 0; keys < 5; i++ {
					key := fmt.Sprint("shared", i)
					if w.GateOf(l, key) != slow {
						continue
					}
					keys++
					for _, x := range []*redlock.Locker{l, other} {
						wg.Go(func() {
							for grants := 0; ; grants++ {
								select {
								case <-ended:
									require.Greater(t, grants, 2, "of %s", key)
									return
								default:
								}
								k, err := x.Acquire(t.Context(), key, 10*time.Second, redlock.Wait(3*time.Second))
								require.NoError(t, err)
								time.Sleep(20 * time.Millisecond)
								require.NoError(t, k.Release(t.Context()))
							}
						})
					}
				}
				wg.Wait()
			})
		})
	}
}

// Distant nodes that serve a thousand cycles a second.
func TestMoreCallersNeverMeanLessWorkAndHeldLocksLive(t *testing.T) {
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each(func(f *world.Node) {
			f.Delay(50 * time.Millisecond)
			f.Up.Limit(200_000)
		})
		var held []*redlock.Lock
		for i := range 20 {
			held = append(held, w.Hold(l, fmt.Sprint("held", i), 5*time.Second, redlock.AutoRenew()))
		}
		best := 0
		for _, callers := range []int{16, 64, 256} {
			cycles, failed := cycleKeys(w, l, callers, 3*time.Second)
			t.Logf("%d callers: %d cycles, %d failed", callers, cycles, failed)
			require.Greater(t, cycles, best*9/10)
			best = max(best, cycles)
		}
		for _, k := range held {
			require.NoError(t, k.Err())
		}
		require.Zero(t, l.Stats().RenewFailed)
	})
}

func TestConcurrentCallsShareRoundTrips(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(10+i) * time.Millisecond)
		}
		begin := time.Now()
		var wg sync.WaitGroup
		for i := range 300 {
			wg.Go(func() {
				k := w.Hold(l, fmt.Sprint("k", i), 10*time.Second)
				require.NoError(t, k.Release(t.Context()))
			})
		}
		wg.Wait()
		require.Less(t, time.Since(begin), 80*time.Millisecond, "a few round trips of 12 ms for 600 operations")
		require.Equal(t, 1, w.Nodes[0].Dials(), "over one connection")
	})
}

func TestAQueuedAcquireOfALostAttemptIsNotSent(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenHidden()
		for _, f := range w.Nodes[:2] {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "SET late") {
					return "ERR no"
				}
				return ""
			})
		}
		w.Nodes[2].Delay(150 * time.Millisecond)
		first := w.Hold(l, "first", 10*time.Second) // keeps the slow node's worker busy
		time.Sleep(time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "late", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		held := w.Hold(l, "held", 10*time.Second)
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[2].Commands("late"), "dropped from the queue, with nothing to undo")
		require.Equal(t, held.Token(), w.Nodes[2].Value("held"), "sent although the attempt was won without it")
		require.Equal(t, 3, first.Nodes())
	})
}

func TestADeadNodeIsProbedAFewTimesASecondAndCostsNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Stop()
		w.Nodes[2].Hang()
		dials := w.Nodes[1].Dials()
		for i := range 300 {
			begin := time.Now()
			k, err := l.TryAcquire(t.Context(), fmt.Sprint("k", i), 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.Nil(t, k)
			if i > 5 {
				require.Less(t, time.Since(begin), time.Millisecond)
				require.ErrorContains(t, err, "connection refused")
			}
			time.Sleep(100 * time.Millisecond)
		}
		require.Less(t, w.Nodes[1].Dials()-dials, 60, "in half a minute")
		require.Less(t, l.Stats().Nodes[1].Debts, 10, "nothing was sent, so nothing is owed")

		w.Nodes[1].StartEmpty()
		w.Nodes[2].Resume()
		time.Sleep(3 * time.Second)
		k := w.Hold(l, "after", time.Second)
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
	})
}

func TestANodeThatCutsEveryConnectionIsNotDialledInALoop(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[1].Fail(func(command string) string {
			if strings.HasPrefix(command, "SET ") {
				w.Nodes[1].Cut()
			}
			return ""
		})
		for i := range 2000 {
			require.NoError(t, w.Hold(l, fmt.Sprint("k", i), 10*time.Second).Release(t.Context()))
			time.Sleep(5 * time.Millisecond)
		}
		require.Less(t, w.Nodes[1].Dials(), 60, "in ten seconds")
	})
}

func TestANodeThatHungThroughLostAttemptsWakesUpWithNoneOfTheirKeys(t *testing.T) {
	for _, minutes := range []time.Duration{0, 5} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			for _, f := range w.Nodes[:2] {
				require.NoError(t, f.Server().Set("a", "someone"))
				require.NoError(t, f.Server().Set("b", "someone"))
			}
			w.Nodes[2].Hang()
			for range 5 {
				for _, key := range []string{"a", "b"} {
					_, err := l.TryAcquire(t.Context(), key, 60*time.Second)
					require.ErrorIs(t, err, redlock.ErrHeld)
				}
				time.Sleep(50 * time.Millisecond)
			}
			time.Sleep(minutes * time.Minute)
			w.Nodes[2].Resume()
			time.Sleep(2500 * time.Millisecond)
			require.Empty(t, w.Nodes[2].Value("a"))
			require.Empty(t, w.Nodes[2].Value("b"))
			if len(w.Nodes[2].Commands("SET a")) > 0 { // it did arrive, late
				require.GreaterOrEqual(t, len(w.Nodes[2].Commands("EVALSHA")), 2, "paid twice")
			}
		})
	}
}

func TestScriptsAreLoadedAgainInTheSameTurn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		for _, f := range w.Nodes {
			f.FlushScripts()
		}
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Less(t, time.Since(begin), time.Millisecond)
		for _, f := range w.Nodes {
			f.FlushScripts()
		}
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestAnOverdueWorkerFailsFurtherCallsAtOnce(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Hang()
		_, err := l.TryAcquire(t.Context(), "a", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		begin := time.Now()
		_, err = l.TryAcquire(t.Context(), "b", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "no answer within 200ms")
		require.Zero(t, time.Since(begin))
	})
}

func TestDebtsThatExpiredAreNotPaid(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 2*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(5 * time.Second)
		w.Nodes[2].StartEmpty()
		time.Sleep(3 * time.Second)
		require.Empty(t, w.Nodes[2].Commands("orders")[1:], "the acquire alone")
		require.Zero(t, l.Stats().Nodes[2].Debts)
	})
}

func TestNodesThatHungForLongerThanTheTTLWakeUpWithNoKeyOfAReleasedLock(t *testing.T) {
	for name, open := range map[string]func(w *world.World) *redlock.Locker{
		"Open": func(w *world.World) *redlock.Locker { return w.Open() },
		"New":  func(w *world.World) *redlock.Locker { return w.OpenDefault() },
	} {
		for hung := 1; hung <= 3; hung++ {
			t.Run(fmt.Sprint(name, ", hung ", hung), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					k := w.Hold(open(w), "orders", 10*time.Second)
					time.Sleep(time.Millisecond)
					for _, f := range w.Nodes[:hung] {
						f.Hang()
					}
					_ = k.Renew(t.Context(), 10*time.Second)
					time.Sleep(210 * time.Millisecond)
					_ = k.Release(t.Context())
					time.Sleep(time.Minute)
					w.Each((*world.Node).Resume)
					time.Sleep(4 * time.Second)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}

// The node is far away. It refuses the acquire, and the key expires there before the renewal arrives.
func TestAReleaseGoesWhereARenewalIsStillOnItsWay(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[2] // not the gate of this key
		f.Delay(150 * time.Millisecond)
		require.NoError(t, f.Server().Set("stock", "someone"))
		f.Server().SetTTL("stock", 80*time.Millisecond)
		k := w.Hold(l, "stock", time.Minute)
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(145 * time.Millisecond) // the refusal has arrived, and the answer to the renewal has not
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.RequireNoKey("stock")
	})
}

func TestARenewalWithoutAnAnswerDoesNotEndMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "stock", time.Minute, redlock.MinHold(time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[2].Hang()
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.Nodes[2].Resume()
		time.Sleep(10 * time.Second)
		require.Equal(t, 3, w.Count("stock", released(k))+w.Count("stock", k.Token()))
	})
}

func TestARenewalThatArrivesAfterTheReleaseDoesNotEndMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", 10*time.Second, redlock.MinHold(time.Hour))
		time.Sleep(time.Second)
		for _, f := range w.Nodes[:2] {
			f.Up.Delay(2 * time.Second)
		}
		renewed := world.Go(func() error { return k.Renew(t.Context(), 10*time.Second) })
		time.Sleep(10 * time.Millisecond)
		for _, f := range w.Nodes[:2] {
			f.Up.Delay(0)
		}
		<-renewed
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, w.Count("nightly", released(k)))
	})
}

// The server is busy when the release is repeated.
func TestARenewalThatArrivesAfterTheReleaseIsTakenBackFromABusyServer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) })
		renewed := world.Go(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(0) })
		<-renewed
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(350 * time.Millisecond)
		w.Each(func(f *world.Node) {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA") {
					return "BUSY Redis is busy running a script"
				}
				return ""
			})
		})
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Fail(nil) })
		time.Sleep(5 * time.Second)
		w.RequireNoKey("orders")
	})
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

// Connections through SSH have none, and go-redis can do without.
func TestClientsMayHaveConnectionsWithoutDeadlines(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var clients []redis.UniversalClient
		for _, f := range w.Nodes {
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				c, err := f.Dial(ctx, network, addr)
				return timeless{c}, err
			}
			c := redis.NewClient(&redis.Options{Addr: f.Addr, ReadTimeout: -2, WriteTimeout: -2, Dialer: dial})
			defer func() { _ = c.Close() }()
			clients = append(clients, c)
		}
		l, err := w.New(clients)
		require.NoError(t, err)
		defer func() { _ = l.Close() }()
		require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
	})
}

type timeless struct{ net.Conn }

var errNoDeadline = errors.New("ssh: tcpChan: deadline not supported")

func (timeless) SetDeadline(time.Time) error      { return errNoDeadline }
func (timeless) SetReadDeadline(time.Time) error  { return errNoDeadline }
func (timeless) SetWriteDeadline(time.Time) error { return errNoDeadline }

func TestAfterTheMachineHasSleptTheFirstCallSucceeds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(4 * time.Second)
		w.Each((*world.Node).Deafen)
		machine.SetSlept(time.Hour)
		_, err := l.TryAcquire(t.Context(), "orders", 20*time.Second)
		require.NoError(t, err)
	})
}

// The network is back a second after the machine.
func TestNodesAreFoundAgainSoonAfterTheMachineHasSlept(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(3 * time.Second)
		machine.SetSlept(time.Hour)
		w.Each(func(f *world.Node) { f.Refuse(syscall.ENETUNREACH) })
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		time.Sleep(2 * time.Second) // the longest delay between two probes
		_, err := l.TryAcquire(t.Context(), "orders", 20*time.Second)
		require.NoError(t, err)
	})
}

func TestNodeWhoseConnectionBrokeInAWonRoundGetsTheKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(time.Second)
		w.Nodes[0].Deafen()
		k := w.Hold(l, "orders", 10*time.Second, redlock.MinHold(time.Hour))
		time.Sleep(3 * time.Second)
		require.Equal(t, 3, k.Nodes())
		w.Nodes[1].Deafen()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, w.Count("orders", released(k)))
	})
}

func TestRepeatedRenewalStillFindsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(1100 * time.Millisecond)
		w.Nodes[0].Server().FlushAll()
		w.Nodes[1].Server().FlushAll()
		w.Nodes[1].Deafen()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.Equal(t, 1, w.Count("orders", k.Token()), "a lost lock is not healed")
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

// A call reads the clock, is stopped for 300 ms, and only then looks at its nodes.
func TestAnInstantFromBeforeAStallBlamesNoNode(t *testing.T) {
	for _, age := range []time.Duration{5 * time.Millisecond, 500 * time.Millisecond} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			machine := &world.Machine{}
			l := w.OpenWithClock(machine.Now)
			time.Sleep(age)
			k, begin := w.Hold(l, "orders", time.Minute), machine.Now()
			machine.SetSlept(300 * time.Millisecond)
			time.Sleep(20 * time.Millisecond)
			for _, n := range seam.LayersOf(l).Nodes.All() {
				require.True(t, n.Answers(begin))
				require.Less(t, n.Pulse.Now()-n.Pulse.At(begin), 25*time.Millisecond)
			}
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

// The connection breaks while an acquire is on its way. It arrives after the attempt was lost, or even after the TTL.
func TestAnAcquireThatArrivesAfterItsUndoIsTakenBack(t *testing.T) {
	for _, outage := range []time.Duration{10 * time.Millisecond, 10 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[2].Answer(func(c *server.Peer, command string) bool {
				if command == "TIME" {
					c.WriteRaw("nonsense\r\n")
				}
				return command == "TIME"
			})
			require.NoError(t, seam.LayersOf(l).Nodes.Node(2).Ask([]any{"time"}, world.Now(), func(wire.Value, error) {}))
			time.Sleep(10 * time.Microsecond)
			w.Each(func(f *world.Node) { f.Up.Hold() })
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			_, err := l.TryAcquire(ctx, "stock", 5*time.Second)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			time.Sleep(outage)
			w.Each(func(f *world.Node) { f.Up.Free() })
			time.Sleep(3 * time.Second)
			w.RequireNoKey("stock")
		})
	}
}

func TestConnectionsThatBreakWhileADebtIsPaidFailNoCall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(time.Hour)
		w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
		for _, n := range seam.LayersOf(l).Nodes.All() {
			n.Owe(remote.Debt{Key: "other", Token: "t", Expires: world.Now().Add(time.Minute)})
		}
		time.Sleep(5 * time.Millisecond)
		w.Each((*world.Node).Cut)
		time.Sleep(5 * time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
	})
}
