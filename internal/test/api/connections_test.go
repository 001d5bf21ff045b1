package api

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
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
		requireAllHeld(t, held)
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
