package api

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestSeveralKeysAreOneLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("lock:"))
		keys := []string{"b", "a", "c"}
		k := w.HoldAll(l, keys, 10*time.Second)
		require.Equal(t, "b", k.Key())
		require.Equal(t, keys, k.Keys())
		require.Equal(t, 1, l.Stats().Holding)
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		for _, key := range keys {
			require.Equal(t, 3, w.Count("lock:"+key, k.Token()))
			_, err := l.TryAcquire(t.Context(), key, 10*time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		for _, key := range keys {
			require.InDelta(t, 10*time.Second, w.Nodes[0].TTL("lock:"+key), float64(time.Millisecond))
		}
		require.NoError(t, k.Release(t.Context()))
		require.ErrorContains(t, k.Err(), `"b", "a", "c": lock already released`)
		for _, key := range keys {
			w.RequireNoKey("lock:" + key)
		}
	})
}

func TestAllKeysAreTakenOnANodeOrNone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		other := w.Hold(l, "b", time.Minute)
		_, err := l.TryAcquireAll(t.Context(), []string{"a", "b", "c"}, time.Minute)
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorContains(t, err, `"a", "b", "c"`)
		w.RequireNoKey("a")
		w.RequireNoKey("c")
		require.Equal(t, 3, w.Count("b", other.Token()))
		for _, f := range w.Nodes {
			require.Empty(t, f.Commands("SET a"), "not even for a moment")
		}
	})
}

func TestAKeyLostOnANodeLosesThatNodeForAllAndIsHealed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.HoldAll(w.Open(), []string{"a", "b"}, 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[1].Server().Del("b")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, w.Count("b", k.Token()))
		w.Nodes[0].Server().Del("a")
		w.Nodes[1].Server().Del("b")
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		w.RequireNoKey("a")
		w.RequireNoKey("b")
	})
}

func TestAnotherHolderOfOneOfTheKeysIsNeverTouched(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.HoldAll(l, []string{"a", "b"}, 10*time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			f.Store("b", "theirs", time.Minute)
		}
		require.ErrorIs(t, k.Renew(t.Context(), 20*time.Second), redlock.ErrLost)
		require.LessOrEqual(t, w.Nodes[0].TTL("a"), 10*time.Second, "none of the keys is renewed")
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.Equal(t, 3, w.Count("b", "theirs"))
		w.RequireNoKey("a")
	})
}

// The nodes lose the first key of a lock, and a rival takes that key. The last key still has the lock's token.
func TestReleaseOfSeveralKeysLeavesARivalsLockOnTheFirstAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.HoldAll(l, []string{"orders", "stock"}, time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Server().Del("orders") })
		rival := w.Hold(w.Open(), "orders", time.Minute)

		err := k.Release(t.Context())
		time.Sleep(time.Millisecond)
		requireRefused(t, l)
		require.Equal(t, 3, w.Count("orders", rival.Token()))
		require.ErrorIs(t, err, redlock.ErrLost)
		w.RequireNoKey("stock")
	})
}

func TestBadListsOfKeysAreNamedAndNothingIsSent(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openSilent(w)
		for want, keys := range map[string][]string{
			"keys: none given": {}, "key is empty": {""}, "keys[1]: is empty": {"a", ""}, `keys[0] and keys[2]: both are "a"`: {"a", "b", "a"},
		} {
			_, err := l.TryAcquireAll(t.Context(), keys, time.Second)
			requireNames(t, err, want)
			_, err = l.AcquireAll(t.Context(), keys, time.Second)
			requireNames(t, err, want)
		}
	})
}

func TestDebtsOfSeveralKeysArePaid(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.HoldAll(w.Open(), []string{"a", "b"}, time.Minute)
		time.Sleep(time.Millisecond)
		w.Nodes[2].Fail(forbidding("EVALSHA " + world.ReleaseScript.SHA))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		require.Equal(t, k.Token(), w.Nodes[2].Value("b"))
		w.Nodes[2].Fail(nil)
		time.Sleep(3 * time.Second)
		w.RequireNoKey("a")
		w.RequireNoKey("b")
	})
}

func TestCancelledAcquiresOfSeveralKeysLeaveNothing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i := range 50 {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Duration(i)*11*time.Microsecond, cancel)
			if k, err := l.AcquireAll(ctx, []string{"a", "b"}, time.Minute); err == nil {
				require.NoError(t, k.Release(ctx))
			} else {
				require.ErrorIs(t, err, context.Canceled)
			}
		}
		time.Sleep(time.Second)
		for _, key := range []string{"a", "b"} {
			w.RequireNoKey(key)
			w.RequireNoWaiters(key)
		}
		w.HoldAll(l, []string{"a", "b"}, time.Minute)
	})
}

func TestRandomPairsOfKeysAreHeldByOneAtATime(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		lockers := []*redlock.Locker{w.Open(), w.Open(), w.Open()}
		held := make(map[string]bool)
		var mu sync.Mutex
		mark := func(keys []string, is bool) {
			mu.Lock()
			defer mu.Unlock()
			for _, key := range keys {
				require.NotEqual(t, is, held[key], "%v", keys)
				held[key] = is
			}
		}
		var group sync.WaitGroup
		for i := range 30 {
			rng := rand.New(rand.NewPCG(uint64(i), 0))
			group.Go(func() {
				for range 10 {
					keys := []string{fmt.Sprint("key", rng.IntN(5)), fmt.Sprint("key", 5+rng.IntN(5))}
					rng.Shuffle(2, func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
					k, err := lockers[i%3].AcquireAll(t.Context(), keys, time.Minute, redlock.Wait(0))
					require.NoError(t, err)
					mark(keys, true)
					time.Sleep(time.Millisecond)
					mark(keys, false)
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		group.Wait()
	})
}

// refuses checks that every call that takes a key refuses this one by name and sends nothing.
func refuses(t *testing.T, l *redlock.Locker, key string, parts ...string) {
	t.Helper()
	ctx := t.Context()
	for name, call := range map[string]func() error{
		"TryAcquire":    func() error { _, err := l.TryAcquire(ctx, key, time.Minute); return err },
		"Acquire":       func() error { _, err := l.Acquire(ctx, key, time.Minute); return err },
		"TryAcquireAll": func() error { _, err := l.TryAcquireAll(ctx, []string{"a", key}, time.Minute); return err },
		"AcquireAll":    func() error { _, err := l.AcquireAll(ctx, []string{"a", key}, time.Minute); return err },
		"Resume":        func() error { _, err := l.Resume(ctx, key, "token", time.Minute); return err },
		"Inspect":       func() error { _, err := l.Inspect(ctx, key); return err },
		"Do": func() error {
			return l.Do(ctx, key, time.Minute, func(context.Context, *redlock.Lock) error { return errors.New("it ran") })
		},
	} {
		err := call()
		requireNames(t, err, parts...)
		require.Less(t, len(err.Error()), 400, "%s: %v", name, err)
		if strings.HasSuffix(name, "All") {
			require.ErrorContains(t, err, "keys[1]")
		}
	}
}

func TestNoLockHasTheNameOfAKeyBesideALock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		// Not w.Open, which skips fences on 32 bits: no number reaches a node here.
		l := w.OpenDefault(redlock.WithFencing())
		prefixed := w.Open(redlock.WithKeyPrefix("app:redlock-"))
		expectSilence(w)
		for _, key := range []string{
			"{k}:redlock-fence", "{k}:redlock-waiters", ":redlock-fence", "a{b}c:redlock-waiters", fenceName("{k}:1"), listName("k"),
		} {
			refuses(t, l, key, fmt.Sprintf("%q", key), "redlock keeps names that end in")
		}
		refuses(t, prefixed, "fence", `"fence"`, `":redlock-fence"`)
		refuses(t, prefixed, "waiters", `"waiters"`, `":redlock-waiters"`)
		for _, n := range l.Stats().Nodes {
			require.Zero(t, n.Queued, "nothing is sent")
		}
	})
}

func TestALockNamedAsNumbersOnceWereIsLeftAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		victim := w.Hold(l, "{k}:fence", time.Minute)
		k := w.Hold(l, "k", time.Minute)
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		require.Equal(t, 3, w.Count("{k}:fence", victim.Token()))
		require.NoError(t, victim.Renew(t.Context(), time.Minute))
	})
}

func TestALockHasAThousandKeysAtMost(t *testing.T) {
	keys := make([]string, 1_000_000)
	for i := range keys {
		keys[i] = fmt.Sprint("order:", i)
	}
	for n, count := range map[int]string{1001: "1,001", 30_000: "30,000", 1_000_000: "1,000,000"} {
		begin := time.Now() // in real time
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			_, err := openSilent(w).TryAcquireAll(t.Context(), keys[:n], time.Minute)
			require.EqualError(t, err, "redlock: keys: "+count+" given; a lock has at most 1,000")
		})
		require.Less(t, time.Since(begin), time.Second)
	}
}
