package redlock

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

	"github.com/redlock-go/redlock/internal/address"
)

func TestAcquireWaitsForTheHolder(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.AfterFunc(300*time.Millisecond, func() { _ = k.Release(context.Background()) })
		begin := time.Now()
		next, err := l.Acquire(t.Context(), "orders", 10*time.Second, Wait(5*time.Second))
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 300*time.Millisecond)
		require.Less(t, time.Since(begin), 900*time.Millisecond)
		require.NotEqual(t, k.Token(), next.Token())
	})
}

func TestAcquireWithoutDeadlineWaitsForTheWaitLimit(t *testing.T) {
	for limit, l := range map[time.Duration]func(w *world) *Locker{
		750 * time.Millisecond: func(w *world) *Locker { return w.open() },
		2 * time.Second:        func(w *world) *Locker { return w.open(WithWait(2 * time.Second)) },
	} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := l(w)
			w.hold(l, "orders", time.Minute)
			begin := time.Now()
			_, err := l.Acquire(t.Context(), "orders", 10*time.Second)
			require.ErrorIs(t, err, ErrHeld)
			require.NotErrorIs(t, err, context.DeadlineExceeded)
			waited := time.Since(begin)
			require.GreaterOrEqual(t, waited, limit)
			require.Less(t, waited, limit+handoverTime, "the last attempt may be under way when the limit passes")
			var q *QuorumError
			require.ErrorAs(t, err, &q)
			require.Equal(t, waited, q.Elapsed)

			begin = time.Now()
			_, err = l.Acquire(t.Context(), "orders", 10*time.Second, Wait(3*time.Second))
			require.ErrorIs(t, err, ErrHeld)
			require.InDelta(t, 3*time.Second, time.Since(begin), float64(handoverTime), "Wait overrides the limit")
		})
	}
}

func TestAcquireWaitsUntilTheDeadlineOfItsContext(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.hold(l, "orders", time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin := time.Now()
		_, err := l.Acquire(ctx, "orders", 10*time.Second)
		require.Equal(t, 5*time.Second, time.Since(begin), "longer than the wait limit")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, ErrHeld)

		ctx, cancel = context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		begin = time.Now()
		_, err = l.Acquire(ctx, "orders", 10*time.Second, Wait(time.Second))
		require.InDelta(t, time.Second, time.Since(begin), float64(handoverTime), "an explicit Wait bounds the call beside a deadline")
		require.ErrorIs(t, err, ErrHeld)
		require.NotErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestAcquireWithoutLimitWaitsAsLongAsItTakes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Minute)
		_, err := l.Acquire(t.Context(), "orders", time.Second, Wait(0))
		require.NoError(t, err)
		require.True(t, time.Now().After(k.Until()), "a crashed holder frees the key after its ttl")
		require.Less(t, time.Since(k.Until()), 7*time.Second)
	})
}

func TestCancelEndsTheWaitingAtOnce(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.hold(l, "orders", time.Minute)
		for i := range 10 {
			ctx, cancel := context.WithCancel(t.Context())
			after := time.Duration(37*i) * time.Millisecond
			time.AfterFunc(after, cancel)
			begin := time.Now()
			_, err := l.Acquire(ctx, "orders", time.Second)
			require.Equal(t, after, time.Since(begin))
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorIs(t, err, ErrNotAcquired)
			if after > time.Millisecond {
				require.ErrorIs(t, err, ErrHeld, "the last reason is told beside the ctx error")
			}
		}
	})
}

func TestAcquireOutwaitsAnOutage(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[0].Stop()
		w.nodes[1].Stop()
		time.AfterFunc(2*time.Second, w.nodes[0].StartEmpty)
		k, err := l.Acquire(t.Context(), "orders", 2*time.Second, Wait(10*time.Second))
		require.NoError(t, err)
		require.Equal(t, 2, k.Nodes())
	})
}

func TestContendersMakeProgressOneAtATime(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		var holders, grants atomic.Int32
		var wg sync.WaitGroup
		for i := range 10 {
			l := w.open(WithOwner(fmt.Sprint("host:", i)))
			wg.Go(func() {
				for range 3 {
					k, err := l.Acquire(t.Context(), "orders", 10*time.Second, Wait(0))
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
		w.keyless("orders")
	})
}

// keyAt returns a key whose gate is the given node.
func keyAt(l *Locker, gate int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); gateIndex(l, key) == gate {
			return key
		}
	}
}

// contest makes callers of each locker take a key again and again for so long; it returns the
// grants of each, and the longest time that one waited.
func contest(t *testing.T, lockers []*Locker, callers int, keys []string, hold, long time.Duration) (grants []int, longest time.Duration) {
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
					inWorld(t, 3, func(t *testing.T, w *world) {
						lockers := []*Locker{w.open(), w.open()}
						names := []string{keyAt(lockers[0], 1), keyAt(lockers[0], 0)}[:keys]
						if away > 0 {
							w.nodes[1].Delay(away)
						}
						time.Sleep(time.Second)
						grants, longest := contest(t, lockers, callers, names, hold, min(80*(hold+away), 15*time.Second))
						t.Logf("grants %v, longest wait %v", grants, longest)
						require.InDelta(t, grants[0], grants[1], float64(grants[0]+grants[1])/5)
						if keys == 1 { // several have as many lists, and one may wait in either
							require.Less(t, longest, time.Duration(callers)*4*(hold+3*away)+handoverTime)
						}
					})
				})
			}
		}
	}
}

// acquiresAll is acquires for several keys, without a limit.
func (w *world) acquiresAll(ctx context.Context, l *Locker, keys ...string) *acquiring {
	a := &acquiring{done: make(chan struct{})}
	go func() {
		defer close(a.done)
		a.lock, a.err = l.AcquireAll(ctx, keys, time.Minute, Wait(0))
		a.at = time.Now()
	}()
	return a
}

// quiet asserts that a locker remembers no caller, and that no node has a list of the keys.
func (w *world) quiet(l *Locker, keys ...string) {
	w.t.Helper()
	time.Sleep(time.Second) // crowded lines are forgotten by then
	for _, key := range keys {
		w.unlisted(key)
	}
	require.Zero(w.t, l.lines.Len())
}

func TestAWaiterForSeveralKeysKeepsNobodyFromThoseThatAreFree(t *testing.T) {
	for name, c := range map[string]struct {
		hold func(w *world, l, other *Locker)
		keys []string
	}{
		"another locker holds one":     {func(w *world, _, other *Locker) { w.hold(other, "b", time.Hour) }, []string{"a", "b"}},
		"its own locker holds one":     {func(w *world, l, _ *Locker) { w.hold(l, "b", time.Hour) }, []string{"a", "b"}},
		"… and waits for it in a line": {func(w *world, l, _ *Locker) { w.acquires(w.t.Context(), l, "b", time.Hour) }, []string{"a", "b"}},
		"the last of three is held":    {func(w *world, _, other *Locker) { w.hold(other, "c", time.Hour) }, []string{"c", "b", "a"}},
		"a stranger holds one": {func(w *world, _, _ *Locker) {
			w.all(func(f *fakeNode) { require.NoError(w.t, f.Server().Set("b", "theirs")) })
		}, []string{"b", "a"}},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l, other := w.open(), w.open()
				c.hold(w, l, other)
				time.Sleep(10 * time.Millisecond)
				ctx, cancel := context.WithCancel(t.Context())
				var waiting []*acquiring
				for range 3 {
					waiting = append(waiting, w.acquiresAll(ctx, l, c.keys...))
					time.Sleep(300 * time.Millisecond)
				}
				for i := range 50 { // at any moment of their back-off
					time.Sleep(time.Duration(i) * 7 * time.Millisecond)
					begin := time.Now()
					k, err := l.Acquire(t.Context(), "a", time.Minute, Wait(time.Second))
					require.NoError(t, err)
					require.Less(t, time.Since(begin), 2*handoverTime)
					time.Sleep(time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				}
				cancel()
				for _, a := range waiting {
					<-a.done
					require.ErrorIs(t, a.err, context.Canceled)
					require.ErrorIs(t, a.err, ErrHeld)
				}
			})
		})
	}
}

func TestNoNodeIsAskedForSeveralKeysWhileOneOfThemIsHeldInTheProcess(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k, err := l.Acquire(t.Context(), "b", time.Minute)
		require.NoError(t, err)
		_, err = l.AcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
		require.EqualError(t, err, `redlock: acquire "a", "b": the key is held or awaited by this process: no node was asked`)
		require.Equal(t, uint64(1), l.Stats().Attempts)
		next := w.acquiresAll(t.Context(), l, "a", "b")
		time.Sleep(time.Second)
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		k = next.granted(t)
		require.Less(t, next.at.Sub(released), handoverTime)

		waiting := []*acquiring{w.waits(l, "b"), w.waits(l, "a")} // the lock keeps the places of both its keys
		require.NoError(t, k.Release(t.Context()))
		for _, a := range waiting {
			require.NoError(t, a.granted(t).Release(t.Context()))
		}
		w.quiet(l, "a", "b")
	})
}

func TestOneOfSeveralKeysThatWasTakenMeanwhileIsTheOneToWaitFor(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, other := w.open(patient), w.open()
		held := w.hold(other, "b", time.Minute)
		next := w.acquiresAll(t.Context(), l, "a", "b")
		time.Sleep(time.Second)
		require.Equal(t, 1, w.gateOf(l, "b").listed("b"))
		k, err := l.Acquire(t.Context(), "a", time.Minute)
		require.NoError(t, err)
		require.NoError(t, held.Release(t.Context())) // wakes it, and a is taken by then
		time.Sleep(10 * time.Millisecond)
		require.False(t, next.over())
		w.unlisted("b")
		require.NoError(t, w.waitsNot(l, "b").Release(t.Context()))
		attempts := l.Stats().Attempts
		time.Sleep(time.Hour / 100)
		require.Equal(t, attempts, l.Stats().Attempts, "it waits for its own process and asks no node")
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, next.granted(t).Release(t.Context()))
		require.Less(t, next.at.Sub(released), handoverTime)
		w.quiet(l, "a", "b")
	})
}

// waitsNot acquires a key that is free.
func (w *world) waitsNot(l *Locker, key string) *Lock {
	w.t.Helper()
	begin := time.Now()
	k, err := l.Acquire(w.t.Context(), key, time.Minute)
	require.NoError(w.t, err)
	require.Less(w.t, time.Since(begin), 2*handoverTime)
	return k
}

func TestManyCallersWithOverlappingKeysAllGetTheirTurn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		lockers := []*Locker{w.open(), w.open()}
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
					k, err := lockers[i%2].AcquireAll(t.Context(), keys, time.Minute, Wait(0))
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
			w.quiet(l, names...)
		}
	})
}

func TestOppositeOrdersInOneProcessCostOneAttemptForEachGrant(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		var group sync.WaitGroup
		begin := time.Now()
		for _, keys := range [][]string{{"a", "b"}, {"b", "a"}, {"b", "c"}, {"c", "b", "a"}, {"a", "c"}, {"c", "a"}} {
			group.Go(func() {
				for range 20 {
					k, err := l.AcquireAll(t.Context(), keys, time.Minute, Wait(0))
					require.NoError(t, err)
					time.Sleep(time.Millisecond)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		group.Wait()
		require.Equal(t, uint64(120), l.Stats().Attempts, "the callers do not chase each other from line to line")
		require.Less(t, time.Since(begin), 120*5*time.Millisecond)
		w.quiet(l, "a", "b", "c")
	})
}

func TestCancelledWaitersForSeveralKeysLeaveNothingInAnyLine(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, other := w.open(), w.open()
		for i := range 40 {
			time.Sleep(10 * time.Millisecond) // the last undo is through
			foreign := w.hold(other, "c", time.Hour)
			own := w.hold(other, "b", time.Hour)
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
		w.quiet(l, "a", "b", "c")
		for _, key := range []string{"a", "b", "c"} {
			w.keyless(key)
		}
	})
}

func nodeSetOf(names ...string) *nodeSet {
	p := &nodeSet{clock: virtualNow}
	for _, name := range names {
		p.nodes = append(p.nodes, deafNode(name, time.Second, virtualNow))
	}
	return p
}

// Lockers of different versions of this library must agree, so what the gate is may not change.
func TestTheGatesOfSomeKeys(t *testing.T) {
	p := nodeSetOf("10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379", "10.0.0.4:6379", "10.0.0.5:6379")
	gates := make(map[string]int)
	for _, key := range []string{"orders", "lock:jobprocessor", "order:4711", "order:4712", "", "ключ"} {
		gates[key] = p.gate(key, virtualNow())
	}
	require.Equal(t, map[string]int{"orders": 3, "lock:jobprocessor": 0, "order:4711": 1, "order:4712": 3, "": 4, "ключ": 3}, gates)
}

func TestTheGateDependsOnTheAddressAndNotOnTheOrderOfTheNodes(t *testing.T) {
	p, q := nodeSetOf("a:1", "b:1", "c:1", "d:1", "e:1"), nodeSetOf("E:1", "c:01", "a:1", "b.:1", "d:1")
	counts := make(map[string]int)
	for i := range 5000 {
		key := fmt.Sprint("key", i)
		name := p.nodes[p.gate(key, virtualNow())].name
		require.Equal(t, name, address.Canonical(q.nodes[q.gate(key, virtualNow())].name))
		counts[name]++
	}
	for name, n := range counts {
		require.InDelta(t, 1000, n, 150, name)
	}
}

func TestANodeThatIsDownMovesNoGatesButItsOwn(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		before := make([]int, 1000)
		for i := range before {
			before[i] = l.gate(fmt.Sprint("key", i), virtualNow())
		}
		w.nodes[1].Stop()
		w.nodes[3].Hang()
		w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Second)
		for i := range before {
			now := l.gate(fmt.Sprint("key", i), virtualNow())
			if before[i] == 1 || before[i] == 3 {
				require.NotContains(t, []int{1, 3}, now)
			} else {
				require.Equal(t, before[i], now)
			}
		}
		for _, f := range []int{0, 2, 4} {
			w.nodes[f].Stop()
		}
		time.Sleep(time.Second)
		require.NotPanics(t, func() { l.gate("key", virtualNow()) })
	})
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

func TestAttemptAsksTheOtherNodesUnlessTheGateRefuses(t *testing.T) {
	taken := func(f *fakeNode) { f.store("orders", "other", time.Minute) }
	for name, c := range map[string]struct {
		gate          func(*fakeNode)
		atOnce, asked bool
	}{
		"granted":  {func(*fakeNode) {}, false, true},
		"withheld": {(*fakeNode).RestartEmpty, false, true},
		"silent":   {(*fakeNode).Hang, false, true},
		"down":     {(*fakeNode).Stop, false, true},
		"refused":  {taken, false, false},
		"woken":    {taken, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				c.gate(w.nodes[1])
				q, _ := l.newRequest([]string{"orders"}, time.Minute, nil)
				k, _ := l.attempt(t.Context(), &q, route{gate: 1, atOnce: c.atOnce})
				require.Equal(t, c.asked, k != nil)
				require.Equal(t, c.asked, len(w.nodes[0].Commands("orders")) > 0)
			})
		})
	}
}

// The gate tells when the key expires.
func TestWokenAttemptIsLostOnlyAfterTheGatesAnswer(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.hold(l, "orders", time.Minute)
		w.nodes[1].Delay(20 * time.Millisecond)
		q, _ := l.newRequest([]string{"orders"}, time.Minute, nil)
		_, failure := l.attempt(t.Context(), &q, route{gate: 1, atOnce: true})
		require.Greater(t, failure.gate.Left, 59*time.Second)
	})
}

// strange locks a key as another library does, without a word to anybody, and returns its release.
func (w *world) strange(key, token string, ttl time.Duration) (release func()) {
	for _, f := range w.nodes {
		require.NoError(w.t, f.Server().Set(key, token))
		if ttl > 0 {
			f.Server().SetTTL(key, ttl)
		}
	}
	return func() { w.all(func(f *fakeNode) { f.Server().Del(key) }) }
}

func TestAKeyThatAForeignHolderReleasesIsTakenWithinAQuarterOfItsHold(t *testing.T) {
	for _, hold := range []time.Duration{5 * time.Millisecond, 60 * time.Millisecond, 200 * time.Millisecond, 3 * time.Second} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open()
			w.acquires(t.Context(), l, "warm", time.Second)
			for range 20 {
				release := w.strange("orders", "theirs", time.Minute)
				next := w.acquires(t.Context(), l, "orders", time.Minute, Wait(0))
				time.Sleep(hold)
				begin := time.Now()
				release()
				require.NoError(t, next.granted(t).Release(t.Context()))
				require.LessOrEqual(t, next.at.Sub(begin), min(max(10*time.Millisecond, hold*3/8), 100*time.Millisecond)+handoverTime)
			}
		})
	}
}

func TestALongForeignHoldCostsTheGateSomeTenCommandsASecondAndTheOthersHalfOfOne(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.strange("orders", "theirs", time.Hour)
		for range 5 { // of one locker
			w.acquires(t.Context(), l, "orders", time.Minute, Wait(time.Minute))
		}
		time.Sleep(10 * time.Second)
		gate := w.gateOf(l, "orders")
		before := len(gate.Commands("EVALSHA " + acquireScript.SHA))
		others := func() (n int) {
			w.all(func(f *fakeNode) {
				if f != gate {
					n += len(f.Commands("orders"))
				}
			})
			return n
		}
		asked := others()
		time.Sleep(10 * time.Second)
		require.InDelta(t, 130, len(gate.Commands("EVALSHA "+acquireScript.SHA))-before, 40)
		require.InDelta(t, 2*10/askAllPeriod.Seconds(), others()-asked, 2)
	})
}

func TestAWaiterBehindOneOfOursPollsNoMoreThanItsBackOff(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Hour)
		l := w.open()
		next := w.waits(l, "orders")
		time.Sleep(5 * time.Second)
		attempts := l.Stats().Attempts
		time.Sleep(20 * time.Second) // before the list ends, which takes a wake-up with it
		require.InDelta(t, 90, l.Stats().Attempts-attempts, 45, "every 250 ms on average")
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		next.granted(t)
		require.Less(t, next.at.Sub(released), handoverTime)
	})
}

func TestAForeignKeyIsTakenWhenItExpires(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.strange("orders", "theirs", 3*time.Second)
		end := time.Now().Add(3 * time.Second)
		k, err := l.Acquire(t.Context(), "orders", time.Minute, Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(end), 5*time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
	})
}

// The gate was down at a release, and the process that owes it the release has ended.
func TestADeadTokenAtTheGateKeepsNoWaiterFromAFreeKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		former, a, b := w.open(), w.open(), w.open()
		gate := w.gateOf(a, "orders")
		k := w.hold(former, "orders", 10*time.Minute)
		time.Sleep(time.Second)
		gate.Stop()
		require.NoError(t, k.Release(t.Context()), "a quorum has confirmed")
		_ = former.Close() // the process ends, and nobody pays what it owes
		gate.Start()
		time.Sleep(5 * time.Second) // all have found the gate again

		k = w.hold(a, "orders", 10*time.Second)
		got := make(chan error, 1)
		go func() {
			_, err := b.Acquire(t.Context(), "orders", 10*time.Second, Wait(time.Minute))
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		gate := w.gateOf(b, "orders")
		gate.store("orders", newToken("dead"), 10*time.Minute)
		k := w.hold(a, "orders", 10*time.Second)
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		gate := w.gateOf(b, "orders")
		w.hold(a, "orders", 400*time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		gate.Delay(120 * time.Millisecond)
		require.NoError(t, a.Close()) // the key stays for its TTL
		begin := time.Now()
		k, err := b.Acquire(t.Context(), "orders", 400*time.Millisecond, Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(begin), 2*time.Second)
		require.NoError(t, k.Release(t.Context()))
	})
}
