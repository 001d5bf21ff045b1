package api

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestSeveralKeysInOppositeOrdersNeverDeadlock(t *testing.T) {
	for _, lockers := range []int{1, 2} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			ls := []*redlock.Locker{w.Open()}
			ls = append(ls, ls[0])
			if lockers == 2 {
				ls[1] = w.Open()
			}
			var group sync.WaitGroup
			begin := time.Now()
			for i, keys := range [][]string{{"a", "b"}, {"b", "a"}, {"b"}, {"c", "a"}} {
				group.Go(func() {
					for range 20 {
						k, err := ls[i%2].AcquireAll(t.Context(), keys, time.Minute, redlock.Wait(0))
						require.NoError(t, err)
						time.Sleep(time.Millisecond)
						require.NoError(t, k.Release(t.Context()))
					}
				})
			}
			group.Wait()
			t.Logf("80 grants in %v", time.Since(begin))
			require.Less(t, time.Since(begin), 5*time.Second)
			time.Sleep(time.Second)
			w.RequireNoWaiters("a")
			w.RequireNoWaiters("b")
		})
	}
}

func TestWhoeverFreesTheLastOfSeveralKeysWakesWhoWaitsForAll(t *testing.T) {
	for _, last := range []string{"a", "b"} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open()
			held := map[string]*redlock.Lock{
				"a": w.Hold(w.Open(), "a", time.Minute), "b": w.Hold(w.Open(), "b", time.Minute),
			}
			next := &world.Acquiring{Done: make(chan struct{})}
			go func() {
				defer close(next.Done)
				next.Lock, next.Err = l.AcquireAll(t.Context(), []string{"b", "a"}, time.Minute, redlock.Wait(0))
				next.At = time.Now()
			}()
			time.Sleep(time.Second)
			for key, k := range held {
				if key != last {
					require.NoError(t, k.Release(t.Context()))
				}
			}
			time.Sleep(time.Second)
			require.False(t, next.IsOver())
			released := time.Now()
			require.NoError(t, held[last].Release(t.Context()))
			next.Granted(t)
			require.Less(t, next.At.Sub(released), 2*world.HandoverTime)
		})
	}
}

func TestTheReleaseOfSeveralKeysWakesWhoWaitsForOne(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		for range 5 {
			l := w.Open()
			k := w.HoldAll(l, []string{"a", "b"}, time.Minute)
			for i := range 2 { // the second lock has places in lines, the first has not
				single := w.StartWaiting(w.Open(), "b")
				one := requireHandover(t, k, single)
				require.NoError(t, one.Release(t.Context()))
				if i == 0 {
					var err error
					k, err = l.AcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
					require.NoError(t, err)
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
		w.RequireNoWaiters("a")
		w.RequireNoWaiters("b")
	})
}

func TestTheReleaseOfSeveralKeysWakesACallerOfTheSameLocker(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for range 10 {
			k := w.HoldAll(l, []string{"a", "b"}, time.Minute) // it has no place in the local queue
			next := w.StartWaiting(l, "b")
			one := requireHandover(t, k, next)
			require.NoError(t, one.Release(t.Context()))
		}
		time.Sleep(10 * time.Millisecond)
		w.RequireNoWaiters("b")
	})
}

func TestAWaiterForSeveralKeysKeepsNobodyFromThoseThatAreFree(t *testing.T) {
	for name, c := range map[string]struct {
		hold func(w *world.World, l, other *redlock.Locker)
		keys []string
	}{
		"another locker holds one": {func(w *world.World, _, other *redlock.Locker) {
			w.Hold(other, "b", time.Hour)
		}, []string{"a", "b"}},
		"its own locker holds one": {func(w *world.World, l, _ *redlock.Locker) {
			w.Hold(l, "b", time.Hour)
		}, []string{"a", "b"}},
		"… and waits for it in a line": {func(w *world.World, l, _ *redlock.Locker) {
			w.StartAcquire(w.T.Context(), l, "b", time.Hour)
		}, []string{"a", "b"}},
		"the last of three is held": {func(w *world.World, _, other *redlock.Locker) {
			w.Hold(other, "c", time.Hour)
		}, []string{"c", "b", "a"}},
		"a stranger holds one": {func(w *world.World, _, _ *redlock.Locker) {
			w.Each(func(f *world.Node) { require.NoError(w.T, f.Server().Set("b", "theirs")) })
		}, []string{"b", "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l, other := w.Open(), w.Open()
				c.hold(w, l, other)
				time.Sleep(10 * time.Millisecond)
				ctx, cancel := context.WithCancel(t.Context())
				var waiting []*world.Acquiring
				for range 3 {
					waiting = append(waiting, w.StartAcquireAll(ctx, l, c.keys...))
					time.Sleep(300 * time.Millisecond)
				}
				for i := range 50 { // at any moment of their back-off
					time.Sleep(time.Duration(i) * 7 * time.Millisecond)
					begin := time.Now()
					k, err := l.Acquire(t.Context(), "a", time.Minute, redlock.Wait(time.Second))
					require.NoError(t, err)
					require.Less(t, time.Since(begin), 2*world.HandoverTime)
					time.Sleep(time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				}
				cancel()
				for _, a := range waiting {
					<-a.Done
					require.ErrorIs(t, a.Err, context.Canceled)
					require.ErrorIs(t, a.Err, redlock.ErrHeld)
				}
			})
		})
	}
}

// requireForgotten asserts that a locker remembers no caller, and that no node has a list of the keys.
func requireForgotten(w *world.World, l *redlock.Locker, keys ...string) {
	w.T.Helper()
	time.Sleep(time.Second) // crowded lines are forgotten by then
	for _, key := range keys {
		w.RequireNoWaiters(key)
	}
	require.Zero(w.T, seam.LayersOf(l).Lines.Len())
}

func TestNoNodeIsAskedForSeveralKeysWhileOneOfThemIsHeldInTheProcess(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k, err := l.Acquire(t.Context(), "b", time.Minute)
		require.NoError(t, err)
		_, err = l.AcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
		require.EqualError(t, err, `redlock: acquire "a", "b": the key is held by this process, `+
			"with a lock that is 750ms old; waited 750ms"+ownLockAdvice)
		require.Equal(t, uint64(1), l.Stats().Attempts)
		next := w.StartAcquireAll(t.Context(), l, "a", "b")
		time.Sleep(time.Second)
		k = requireHandover(t, k, next)

		waiting := []*world.Acquiring{w.StartWaiting(l, "b"), w.StartWaiting(l, "a")} // the lock keeps the places of both its keys
		require.NoError(t, k.Release(t.Context()))
		for _, a := range waiting {
			require.NoError(t, a.Granted(t).Release(t.Context()))
		}
		requireForgotten(w, l, "a", "b")
	})
}

func TestOneOfSeveralKeysThatWasTakenMeanwhileIsTheOneToWaitFor(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, other := w.Open(world.Patient), w.Open()
		held := w.Hold(other, "b", time.Minute)
		next := w.StartAcquireAll(t.Context(), l, "a", "b")
		time.Sleep(time.Second)
		require.Equal(t, 1, w.GateOf(l, "b").Waiters("b"))
		k, err := l.Acquire(t.Context(), "a", time.Minute)
		require.NoError(t, err)
		require.NoError(t, held.Release(t.Context())) // wakes it, and a is taken by then
		time.Sleep(10 * time.Millisecond)
		require.False(t, next.IsOver())
		w.RequireNoWaiters("b")
		require.NoError(t, acquireAtOnce(w, l, "b").Release(t.Context()))
		attempts := l.Stats().Attempts
		time.Sleep(time.Hour / 100)
		require.Equal(t, attempts, l.Stats().Attempts, "it waits for its own process and asks no node")
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, next.Granted(t).Release(t.Context()))
		require.Less(t, next.At.Sub(released), world.HandoverTime)
		requireForgotten(w, l, "a", "b")
	})
}

// acquireAtOnce acquires a key that is free.
func acquireAtOnce(w *world.World, l *redlock.Locker, key string) *redlock.Lock {
	w.T.Helper()
	begin := time.Now()
	k, err := l.Acquire(w.T.Context(), key, time.Minute)
	require.NoError(w.T, err)
	require.Less(w.T, time.Since(begin), 2*world.HandoverTime)
	return k
}

func TestManyCallersWithOverlappingKeysAllGetTheirTurn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		lockers := []*redlock.Locker{w.Open(), w.Open()}
		names := []string{"a", "b", "c", "d", "e"}
		var mu sync.Mutex
		held := make(map[string]bool)
		mark := func(keys []string, is bool) {
			mu.Lock()
			defer mu.Unlock()
			for _, key := range keys {
				require.NotEqual(t, is, held[key], "%v", keys)
				held[key] = is
			}
		}
		begin := time.Now()
		var group sync.WaitGroup
		for i := range 40 {
			rng := rand.New(rand.NewPCG(uint64(i), 7))
			group.Go(func() {
				for range 10 {
					keys := slices.Clone(names)
					rng.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
					keys = keys[:1+rng.IntN(len(keys))]
					k, err := lockers[i%2].AcquireAll(t.Context(), keys, time.Minute, redlock.Wait(0))
					require.NoError(t, err)
					mark(keys, true)
					time.Sleep(time.Duration(rng.IntN(3)) * time.Millisecond)
					mark(keys, false)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		group.Wait()
		attempts := lockers[0].Stats().Attempts + lockers[1].Stats().Attempts
		t.Logf("400 grants in %v by %d attempts", time.Since(begin), attempts)
		require.Less(t, time.Since(begin), 10*time.Second)
		require.Less(t, attempts, uint64(400*10))
		for _, l := range lockers {
			requireForgotten(w, l, names...)
		}
	})
}

func TestOppositeOrdersInOneProcessCostOneAttemptForEachGrant(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		var group sync.WaitGroup
		begin := time.Now()
		for _, keys := range [][]string{{"a", "b"}, {"b", "a"}, {"b", "c"}, {"c", "b", "a"}, {"a", "c"}, {"c", "a"}} {
			group.Go(func() {
				for range 20 {
					k, err := l.AcquireAll(t.Context(), keys, time.Minute, redlock.Wait(0))
					require.NoError(t, err)
					time.Sleep(time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		group.Wait()
		require.Equal(t, uint64(120), l.Stats().Attempts, "the callers do not chase each other from line to line")
		require.Less(t, time.Since(begin), 120*5*time.Millisecond)
		requireForgotten(w, l, "a", "b", "c")
	})
}

func TestCancelledWaitersForSeveralKeysLeaveNothingInAnyLine(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, other := w.Open(), w.Open()
		for i := range 40 {
			time.Sleep(10 * time.Millisecond) // the last undo is through
			foreign := w.Hold(other, "c", time.Hour)
			own := w.Hold(other, "b", time.Hour)
			var group sync.WaitGroup
			for j, keys := range [][]string{{"a", "b"}, {"b", "c"}, {"c", "a"}, {"a", "b", "c"}, {"b"}} {
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(1+i*5*j)*200*time.Microsecond)
				defer cancel()
				group.Go(func() {
					if k, err := l.AcquireAll(ctx, keys, time.Minute); err == nil {
						require.NoError(t, k.Release(ctx))
					} else {
						require.ErrorIs(t, err, context.DeadlineExceeded)
					}
				})
			}
			time.Sleep(time.Duration(i) * 300 * time.Microsecond)
			require.NoError(t, own.Release(t.Context()))
			time.Sleep(time.Duration(i) * 100 * time.Microsecond)
			require.NoError(t, foreign.Release(t.Context()))
			group.Wait()
		}
		requireForgotten(w, l, "a", "b", "c")
		for _, key := range []string{"a", "b", "c"} {
			w.RequireNoKey(key)
		}
	})
}

// An attempt stores both keys, but is cancelled when only the gate has answered. Meanwhile the gate refuses a waiter.
func TestRollbackOfSeveralKeysWakesTheWaiterThatItKeptOut(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		waiter := w.Open(world.Patient)
		l := openAway(w, func(node int) (up, down time.Duration) {
			if node != world.GateIndex(waiter, "a") {
				down = 50 * time.Millisecond
			}
			return 100 * time.Microsecond, down
		})
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Millisecond)
		defer cancel()
		failed := world.Go(func() error { return errorOf(l.TryAcquireAll(ctx, []string{"a", "b"}, time.Minute)) })
		time.Sleep(time.Millisecond)
		next := w.StartWaiting(waiter, "a")
		require.Error(t, <-failed)
		time.Sleep(time.Second)
		require.True(t, next.IsOver() && next.Err == nil, "the waiter has the key")
	})
}
