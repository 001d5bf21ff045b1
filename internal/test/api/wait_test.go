package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAcquireWaitsForTheHolder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.AfterFunc(300*time.Millisecond, func() { _ = k.Release(context.Background()) })
		begin := time.Now()
		next, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(5*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 300*time.Millisecond)
		require.Less(t, time.Since(begin), 900*time.Millisecond)
		require.NotEqual(t, k.Token(), next.Token())
	})
}

func TestAcquireWithoutDeadlineWaitsForTheWaitLimit(t *testing.T) {
	for limit, l := range map[time.Duration]func(w *world.World) *redlock.Locker{
		750 * time.Millisecond: func(w *world.World) *redlock.Locker { return w.Open() },
		2 * time.Second:        func(w *world.World) *redlock.Locker { return w.Open(redlock.WithWait(2 * time.Second)) },
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := l(w)
			w.Hold(l, "orders", time.Minute)
			begin := time.Now()
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			waited := time.Since(begin)
			require.GreaterOrEqual(t, waited, limit)
			require.Less(t, waited, limit+world.HandoverTime, "the last attempt may be under way when the limit passes")
			var q *redlock.QuorumError
			require.ErrorAs(t, err, &q)
			require.Equal(t, waited, q.Elapsed)

			begin = time.Now()
			_, err = l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(3*time.Second))
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.InDelta(t, 3*time.Second, time.Since(begin), float64(world.HandoverTime), "Wait overrides the limit")
		})
	}
}

func TestAcquireWaitsUntilTheDeadlineOfItsContext(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin := time.Now()
		_, err := l.Acquire(ctx, "orders", 10*time.Second)
		require.Equal(t, 5*time.Second, time.Since(begin), "longer than the wait limit")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrHeld)

		ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin = time.Now()
		_, err = l.Acquire(ctx, "orders", 10*time.Second, redlock.Wait(time.Second))
		require.InDelta(t, time.Second, time.Since(begin), float64(world.HandoverTime),
			"an explicit Wait bounds the call beside a deadline")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestAcquireWithoutLimitWaitsAsLongAsItTakes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Minute)
		_, err := l.Acquire(t.Context(), "orders", time.Second, redlock.Wait(0))
		require.NoError(t, err)
		require.True(t, time.Now().After(k.Until()), "a crashed holder frees the key after its ttl")
		require.Less(t, time.Since(k.Until()), 7*time.Second)
	})
}

func TestCancelEndsTheWaitingAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		for i := range 10 {
			ctx, cancel := context.WithCancel(t.Context())
			after := time.Duration(37*i) * time.Millisecond
			time.AfterFunc(after, cancel)
			begin := time.Now()
			_, err := l.Acquire(ctx, "orders", time.Second)
			require.Equal(t, after, time.Since(begin))
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
			if after > time.Millisecond {
				require.ErrorIs(t, err, redlock.ErrHeld, "the last reason is told beside the ctx error")
			}
		}
	})
}

func TestAcquireOutwaitsAnOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Stop()
		w.Nodes[1].Stop()
		time.AfterFunc(2*time.Second, w.Nodes[0].StartEmpty)
		k, err := l.Acquire(t.Context(), "orders", 2*time.Second, redlock.Wait(10*time.Second))
		require.NoError(t, err)
		require.Equal(t, 2, k.Nodes())
	})
}

func TestContendersMakeProgressOneAtATime(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		var holders, grants atomic.Int32
		var wg sync.WaitGroup
		for i := range 10 {
			l := w.Open(redlock.WithOwner(fmt.Sprint("host:", i)))
			wg.Go(func() {
				for range 3 {
					k, err := l.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(0))
					require.NoError(t, err)
					require.EqualValues(t, 1, holders.Add(1), "two holders")
					grants.Add(1)
					time.Sleep(3 * time.Millisecond)
					holders.Add(-1)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		wg.Wait()
		require.EqualValues(t, 30, grants.Load())
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

// keyAt returns a key whose gate is the given node.
func keyAt(l *redlock.Locker, gate int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); world.GateIndex(l, key) == gate {
			return key
		}
	}
}

// contest makes callers of each locker take a key again and again for so long; it returns the
// grants of each, and the longest time that one waited.
func contest(
	t *testing.T, lockers []*redlock.Locker, callers int, keys []string, hold, long time.Duration,
) (grants []int, longest time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), long)
	defer cancel()
	grants = make([]int, len(lockers))
	var mu sync.Mutex
	var group sync.WaitGroup
	for i, l := range lockers {
		for range callers {
			group.Go(func() {
				for ctx.Err() == nil {
					begin := time.Now()
					k, err := l.AcquireAll(ctx, keys, 10*time.Second)
					if err != nil {
						require.ErrorIs(t, err, context.DeadlineExceeded)
						return
					}
					mu.Lock()
					grants[i]++
					longest = max(longest, time.Since(begin))
					mu.Unlock()
					time.Sleep(hold)
					require.NoError(t, k.Release(ctx))
				}
			})
		}
	}
	group.Wait()
	return grants, longest
}

func TestTheOrderOfArrivalHoldsWhereTheGateIsFarAway(t *testing.T) {
	const hold = 50 * time.Millisecond
	for _, away := range []time.Duration{0, 20 * time.Millisecond, 150 * time.Millisecond} {
		for _, callers := range []int{1, 3} {
			for _, keys := range []int{1, 2} {
				t.Run(fmt.Sprintf("gate %v away, %d callers, %d keys", away, callers, keys), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						lockers := []*redlock.Locker{w.Open(), w.Open()}
						names := []string{keyAt(lockers[0], 1), keyAt(lockers[0], 0)}[:keys]
						if away > 0 {
							w.Nodes[1].Delay(away)
						}
						time.Sleep(time.Second)
						grants, longest := contest(t, lockers, callers, names, hold, min(80*(hold+away), 15*time.Second))
						t.Logf("grants %v, longest wait %v", grants, longest)
						require.InDelta(t, grants[0], grants[1], float64(grants[0]+grants[1])/5)
						if keys == 1 { // several have as many lists, and one may wait in either
							require.Less(t, longest, time.Duration(callers)*4*(hold+3*away)+world.HandoverTime)
						}
					})
				})
			}
		}
	}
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

func TestTheListSharesTheSlotOfItsKey(t *testing.T) {
	for key, list := range map[string]string{
		"orders": "{orders}:redlock-waiters", "{orders}:4711": "{orders}:4711:redlock-waiters", "a{b}c": "a{b}c:redlock-waiters",
		"{}orders": "{{}orders}:redlock-waiters", "or{ders": "{or{ders}:redlock-waiters", "or}d{ers": "{or}d{ers}:redlock-waiters", "a{}{b}": "{a{}{b}}:redlock-waiters",
	} {
		require.Equal(t, list, listName(key))
	}
}

// slotPart is what Redis hashes of a key, by its cluster specification.
func slotPart(key string) string {
	for i := range key {
		if key[i] != '{' {
			continue
		}
		for j := i + 1; j < len(key); j++ {
			if key[j] == '}' {
				if j > i+1 {
					return key[i+1 : j]
				}
				return key
			}
		}
		return key
	}
	return key
}

func TestTheListOfAnyKeyWithoutBracesInsideSharesItsSlot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.StringMatching(`[ab:]{1,8}(\{[ab]{1,3}\})?[ab{]{0,3}`).Draw(t, "key")
		require.Equal(t, slotPart(key), slotPart(listName(key)))
	})
}

// holdAsStranger locks a key as another library does, without a word to anybody, and returns its release.
func holdAsStranger(w *world.World, key, token string, ttl time.Duration) (release func()) {
	for _, f := range w.Nodes {
		require.NoError(w.T, f.Server().Set(key, token))
		if ttl > 0 {
			f.Server().SetTTL(key, ttl)
		}
	}
	return func() { w.Each(func(f *world.Node) { f.Server().Del(key) }) }
}

func TestAKeyThatAForeignHolderReleasesIsTakenWithinAQuarterOfItsHold(t *testing.T) {
	for _, hold := range []time.Duration{5 * time.Millisecond, 60 * time.Millisecond, 200 * time.Millisecond, 3 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.StartAcquire(t.Context(), l, "warm", time.Second)
			for range 20 {
				release := holdAsStranger(w, "orders", "theirs", time.Minute)
				next := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(0))
				time.Sleep(hold)
				begin := time.Now()
				release()
				require.NoError(t, next.Granted(t).Release(t.Context()))
				require.LessOrEqual(t, next.At.Sub(begin),
					min(max(10*time.Millisecond, hold*3/8), 100*time.Millisecond)+world.HandoverTime)
			}
		})
	}
}

func TestALongForeignHoldCostsTheGateSomeTenCommandsASecondAndTheOthersHalfOfOne(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		holdAsStranger(w, "orders", "theirs", time.Hour)
		for range 5 { // of one locker
			w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(time.Minute))
		}
		time.Sleep(10 * time.Second)
		gate := w.GateOf(l, "orders")
		before := len(gate.Commands("EVALSHA " + world.AcquireScript.SHA))
		others := func() (n int) {
			w.Each(func(f *world.Node) {
				if f != gate {
					n += len(f.Commands("EVALSHA"))
				}
			})
			return n
		}
		asked := others()
		time.Sleep(10 * time.Second)
		require.InDelta(t, 130, len(gate.Commands("EVALSHA "+world.AcquireScript.SHA))-before, 40)
		require.InDelta(t, 2*10/askAllPeriod.Seconds(), others()-asked, 2)
	})
}

func TestAWaiterBehindOneOfOursPollsNoMoreThanItsBackOff(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		l := w.Open()
		next := w.StartWaiting(l, "orders")
		time.Sleep(10 * time.Second)
		attempts := l.Stats().Attempts
		time.Sleep(5 * time.Minute)
		require.InDelta(t, 105, l.Stats().Attempts-attempts, 15, "every 3 s on average, and when the list expires")
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		next.Granted(t)
		require.Less(t, next.At.Sub(released), world.HandoverTime)
	})
}

func TestAForeignKeyIsTakenWhenItExpires(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		holdAsStranger(w, "orders", "theirs", 3*time.Second)
		end := time.Now().Add(3 * time.Second)
		k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(end), 5*time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
	})
}

// The gate was down at a release, and the process that owes it the release has ended.
func TestADeadTokenAtTheGateKeepsNoWaiterFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former, a, b := w.Open(), w.Open(), w.Open()
		gate := w.GateOf(a, "orders")
		k := w.Hold(former, "orders", 10*time.Minute)
		time.Sleep(time.Second)
		gate.Stop()
		require.NoError(t, k.Release(t.Context()), "a quorum has confirmed")
		_ = former.Close() // the process ends, and nobody pays what it owes
		gate.Start()
		time.Sleep(5 * time.Second) // all have found the gate again

		k = w.Hold(a, "orders", 10*time.Second)
		got := make(chan error, 1)
		go func() {
			_, err := b.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Minute))
			got <- err
		}()
		time.Sleep(time.Second)
		require.NoError(t, k.Release(t.Context()))
		released := time.Now()
		require.NoError(t, <-got, "free for %v", time.Since(released))
		require.Less(t, time.Since(released), 5*time.Second)
	})
}

// Each call gives up before it has met the token for two seconds, but together they meet it for longer.
func TestADeadTokenAtTheGateKeepsNoImpatientWaitersFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		gate := w.GateOf(b, "orders")
		gate.Store("orders", newToken("dead"), 10*time.Minute)
		k := w.Hold(a, "orders", 10*time.Second)
		got := make(chan error, 4)
		for i := range cap(got) {
			go func() {
				time.Sleep(time.Duration(i) * 170 * time.Millisecond)
				for begin := time.Now(); time.Since(begin) < time.Minute; {
					k, err := b.Acquire(t.Context(), "orders", 10*time.Second)
					if err == nil {
						got <- k.Release(t.Context())
						return
					}
					time.Sleep(time.Millisecond)
				}
				got <- errors.New("nobody has the key")
			}()
		}
		time.Sleep(2 * time.Second)
		require.NoError(t, k.Release(t.Context()))
		for range cap(got) {
			require.NoError(t, <-got)
		}
	})
}

// It is within the node timeout, but a round for such a short TTL ends before.
func TestAGateThatIsTooSlowForTheTTLKeepsNobodyFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		gate := w.GateOf(b, "orders")
		w.Hold(a, "orders", 400*time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		gate.Delay(120 * time.Millisecond)
		require.NoError(t, a.Close()) // the key stays for its TTL
		begin := time.Now()
		k, err := b.Acquire(t.Context(), "orders", 400*time.Millisecond, redlock.Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(begin), 2*time.Second)
		require.NoError(t, k.Release(t.Context()))
	})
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
		require.EqualError(t, err, `redlock: acquire "a", "b": the key is held or awaited by this process: no node was asked`)
		require.Equal(t, uint64(1), l.Stats().Attempts)
		next := w.StartAcquireAll(t.Context(), l, "a", "b")
		time.Sleep(time.Second)
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		k = next.Granted(t)
		require.Less(t, next.At.Sub(released), world.HandoverTime)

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

// attemptVia runs one round for "orders" on a route that the test chooses. It returns nil if the key was granted.
func attemptVia(ctx context.Context, l *redlock.Locker, via lease.Route) *lease.Failure {
	layers := seam.LayersOf(l)
	start := layers.Nodes.Now()
	by := layers.Nodes.Deadline(start, layers.Nodes.Timeout())
	var k lease.Lease
	k.Init(ctx, layers.Leases, lease.Terms{Keys: []string{"orders"}, Owner: "me", TTL: time.Minute}, nil, start)
	grants, failure := k.Set(ctx, via, &by)
	if failure == nil {
		failure = k.Begin(ctx, grants, start.Add(59*time.Second))
	}
	if failure != nil {
		k.Undo(via)
	}
	return failure
}

func TestAttemptAsksTheOtherNodesUnlessTheGateRefuses(t *testing.T) {
	taken := func(f *world.Node) { f.Store("orders", "other", time.Minute) }
	for name, c := range map[string]struct {
		gate          func(*world.Node)
		atOnce, asked bool
	}{
		"granted":  {func(*world.Node) {}, false, true},
		"withheld": {(*world.Node).RestartEmpty, false, true},
		"silent":   {(*world.Node).Hang, false, true},
		"down":     {(*world.Node).Stop, false, true},
		"refused":  {taken, false, false},
		"woken":    {taken, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				c.gate(w.Nodes[1])
				failure := attemptVia(t.Context(), l, lease.Route{Gate: 1, AtOnce: c.atOnce})
				require.Equal(t, c.asked, failure == nil)
				require.Equal(t, c.asked, len(w.Nodes[0].Commands("orders")) > 0)
			})
		})
	}
}

// The gate tells when the key expires.
func TestWokenAttemptIsLostOnlyAfterTheGatesAnswer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		w.Nodes[1].Delay(20 * time.Millisecond)
		failure := attemptVia(t.Context(), l, lease.Route{Gate: 1, AtOnce: true})
		require.Greater(t, failure.Gate.Left, 59*time.Second)
	})
}
