package redlock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/address"
)

// quiet asserts that a locker remembers no caller, and that no node has a list of the keys.
func (w *world) quiet(l *Locker, keys ...string) {
	w.t.Helper()
	time.Sleep(time.Second) // crowded lines are forgotten by then
	for _, key := range keys {
		w.unlisted(key)
	}
	require.Zero(w.t, l.lines.Len())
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
