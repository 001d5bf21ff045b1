package redlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func (w *world) holdAll(l *Locker, keys []string, ttl time.Duration, opts ...AcquireOption) *Lock {
	w.t.Helper()
	k, err := l.TryAcquireAll(w.t.Context(), keys, ttl, opts...)
	require.NoError(w.t, err)
	return k
}

func TestSeveralKeysAreOneLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithKeyPrefix("lock:"))
		keys := []string{"b", "a", "c"}
		k := w.holdAll(l, keys, 10*time.Second)
		require.Equal(t, "b", k.Key())
		require.Equal(t, keys, k.Keys())
		require.Equal(t, 1, l.Stats().Holding)
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		for _, key := range keys {
			require.Equal(t, 3, w.count("lock:"+key, k.Token()))
			_, err := l.TryAcquire(t.Context(), key, 10*time.Second)
			require.ErrorIs(t, err, ErrHeld)
		}
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		for _, key := range keys {
			require.InDelta(t, 10*time.Second, w.nodes[0].TTL("lock:"+key), float64(time.Millisecond))
		}
		require.NoError(t, k.Release(t.Context()))
		require.ErrorContains(t, k.Err(), `"b", "a", "c": lock released`)
		for _, key := range keys {
			w.keyless("lock:" + key)
		}
	})
}

func TestAllKeysAreTakenOnANodeOrNone(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		other := w.hold(l, "b", time.Minute)
		_, err := l.TryAcquireAll(t.Context(), []string{"a", "b", "c"}, time.Minute)
		require.ErrorIs(t, err, ErrHeld)
		require.ErrorContains(t, err, `"a", "b", "c"`)
		w.keyless("a")
		w.keyless("c")
		require.Equal(t, 3, w.count("b", other.Token()))
		for _, f := range w.nodes {
			require.Empty(t, f.Commands("SET a"), "not even for a moment")
		}
	})
}

func TestAKeyLostOnANodeLosesThatNodeForAllAndIsHealed(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.holdAll(w.open(), []string{"a", "b"}, 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[1].Server().Del("b")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, w.count("b", k.Token()))
		w.nodes[0].Server().Del("a")
		w.nodes[1].Server().Del("b")
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		w.keyless("a")
		w.keyless("b")
	})
}

func TestAnotherHolderOfOneOfTheKeysIsNeverTouched(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.holdAll(l, []string{"a", "b"}, 10*time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes {
			require.NoError(t, f.Server().Set("b", "theirs"))
			f.Server().SetTTL("b", time.Minute)
		}
		require.ErrorIs(t, k.Renew(t.Context(), 20*time.Second), ErrLost)
		require.LessOrEqual(t, w.nodes[0].TTL("a"), 10*time.Second, "none of the keys is renewed")
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		require.Equal(t, 3, w.count("b", "theirs"))
		w.keyless("a")
	})
}

func TestBadListsOfKeysAreNamedAndNothingIsSent(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.openSilent()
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.holdAll(w.open(), []string{"a", "b"}, time.Minute)
		time.Sleep(time.Millisecond)
		w.nodes[2].Fail(forbidding("EVALSHA " + releaseScript.SHA))
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		require.Equal(t, k.Token(), w.nodes[2].Value("b"))
		w.nodes[2].Fail(nil)
		time.Sleep(3 * time.Second)
		w.keyless("a")
		w.keyless("b")
	})
}

func TestSeveralKeysInOppositeOrdersNeverDeadlock(t *testing.T) {
	for _, lockers := range []int{1, 2} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			ls := []*Locker{w.open()}
			ls = append(ls, ls[0])
			if lockers == 2 {
				ls[1] = w.open()
			}
			var group sync.WaitGroup
			begin := time.Now()
			for i, keys := range [][]string{{"a", "b"}, {"b", "a"}, {"b"}, {"c", "a"}} {
				group.Go(func() {
					for range 20 {
						k, err := ls[i%2].AcquireAll(t.Context(), keys, time.Minute, Wait(0))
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
			w.unlisted("a")
			w.unlisted("b")
		})
	}
}

func TestWhoeverFreesTheLastOfSeveralKeysWakesWhoWaitsForAll(t *testing.T) {
	for _, last := range []string{"a", "b"} {
		inWorld(t, 5, func(t *testing.T, w *world) {
			l := w.open()
			held := map[string]*Lock{"a": w.hold(w.open(), "a", time.Minute), "b": w.hold(w.open(), "b", time.Minute)}
			next := &acquiring{done: make(chan struct{})}
			go func() {
				defer close(next.done)
				next.lock, next.err = l.AcquireAll(t.Context(), []string{"b", "a"}, time.Minute, Wait(0))
				next.at = time.Now()
			}()
			time.Sleep(time.Second)
			for key, k := range held {
				if key != last {
					require.NoError(t, k.Release(t.Context()))
				}
			}
			time.Sleep(time.Second)
			require.False(t, next.over())
			released := time.Now()
			require.NoError(t, held[last].Release(t.Context()))
			next.granted(t)
			require.Less(t, next.at.Sub(released), 2*handoverTime)
		})
	}
}

func TestTheReleaseOfSeveralKeysWakesWhoWaitsForOne(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		for range 5 {
			l := w.open()
			k := w.holdAll(l, []string{"a", "b"}, time.Minute)
			for i := range 2 { // the second lock has places in lines, the first has not
				single := w.waits(w.open(), "b")
				released := time.Now()
				require.NoError(t, k.Release(t.Context()))
				one := single.granted(t)
				require.Less(t, single.at.Sub(released), handoverTime)
				require.NoError(t, one.Release(t.Context()))
				if i == 0 {
					var err error
					k, err = l.AcquireAll(t.Context(), []string{"a", "b"}, time.Minute)
					require.NoError(t, err)
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
		w.unlisted("a")
		w.unlisted("b")
	})
}

func TestTheReleaseOfSeveralKeysWakesACallerOfTheSameLocker(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		for range 10 {
			k := w.holdAll(l, []string{"a", "b"}, time.Minute) // it has no place in the local queue
			next := w.waits(l, "b")
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			one := next.granted(t)
			require.Less(t, next.at.Sub(released), handoverTime)
			require.NoError(t, one.Release(t.Context()))
		}
		time.Sleep(10 * time.Millisecond)
		w.unlisted("b")
	})
}

func TestCancelledAcquiresOfSeveralKeysLeaveNothing(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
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
			w.keyless(key)
			w.unlisted(key)
		}
		w.holdAll(l, []string{"a", "b"}, time.Minute)
	})
}

func TestRandomPairsOfKeysAreHeldByOneAtATime(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		lockers := []*Locker{w.open(), w.open(), w.open()}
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
					k, err := lockers[i%3].AcquireAll(t.Context(), keys, time.Minute, Wait(0))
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
func refuses(t *testing.T, l *Locker, key string, parts ...string) {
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
			return l.Do(ctx, key, time.Minute, func(context.Context, *Lock) error { return errors.New("it ran") })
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
	inWorld(t, 1, func(t *testing.T, w *world) {
		// Not w.open, which skips fences on 32 bits: no number reaches a node here.
		l := w.openDefault(WithFencing())
		prefixed := w.open(WithKeyPrefix("app:redlock-"))
		w.expectSilence()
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		victim := w.hold(l, "{k}:fence", time.Minute)
		k := w.hold(l, "k", time.Minute)
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		require.Equal(t, 3, w.count("{k}:fence", victim.Token()))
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
		inWorld(t, 1, func(t *testing.T, w *world) {
			_, err := w.openSilent().TryAcquireAll(t.Context(), keys[:n], time.Minute)
			require.EqualError(t, err, "redlock: keys: "+count+" given; a lock has at most 1,000")
		})
		require.Less(t, time.Since(begin), time.Second)
	}
}

func TestErrorsShortenLongKeysAndLongLists(t *testing.T) {
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	e := &QuorumError{Op: "acquire", Keys: keys, Quorum: 2, class: ErrHeld}
	require.Less(t, len(e.Error()), 200)
}

// The node tells of a third key where the lock has two.
func TestAReplyWithAnIndexThatNoKeyHasIsAFailure(t *testing.T) {
	for index, vote := range map[int64]vote{1: refused, 2: refused, 0: failed, 3: failed, 99: failed, -1: failed, 1 << 40: failed} {
		reply, _ := wire.Of([]any{int64(0), index, int64(5), "", "me/x"})
		got := acquireCmd.answerTo(&remote.Answer{Reply: reply}, 2)
		require.Equal(t, vote, got.vote)
		if vote == refused {
			require.EqualValues(t, index-1, got.Blocked)
		} else {
			require.ErrorContains(t, got.err, "unexpected reply")
		}
	}
}

// Texts end in logs, line by line, whatever keys callers choose and whatever nodes say.
func TestTextsStayShort(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var log bytes.Buffer
		key := strings.Repeat("\x01", 1<<20)
		l := w.open(WithNodeTimeout(5*time.Second), WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		k := w.hold(l, key, 30*time.Second)
		_, held := l.TryAcquire(t.Context(), key, 30*time.Second)
		require.ErrorIs(t, held, ErrHeld)
		for _, f := range w.nodes {
			f.Fail(func(string) string { return "ERR odd " + strings.Repeat("x", 60_000) + " end" })
		}
		renewal := k.Renew(t.Context(), 30*time.Second)
		require.ErrorContains(t, renewal, "ERR odd xxx")
		for range 5 {
			_, err := l.TryAcquire(t.Context(), "others", 20*time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
		}
		<-k.Done()
		synctest.Wait()
		for _, err := range []error{held, renewal, k.Err(), k.Release(t.Context())} {
			require.Less(t, len(err.Error()), 3_000)
		}
		require.Contains(t, log.String(), "lock lost")
		require.Contains(t, log.String(), "every command")
		for line := range strings.Lines(log.String()) {
			require.Less(t, len(line), 4_000)
		}
	})
}
