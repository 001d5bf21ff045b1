package api

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/world"
)

// requireHeld checks HeldLocks, and that Stats has the greatest age among the locks.
func requireHeld(t *testing.T, l *redlock.Locker, want ...redlock.HeldLock) {
	t.Helper()
	const roundTrips = 100 * time.Millisecond // of the acquires, in virtual time; the tests' steps take a second or more
	got := l.HeldLocks()
	require.Len(t, got, len(want))
	byAge := func(a, b redlock.HeldLock) int { return cmp.Compare(a.Age, b.Age) }
	slices.SortFunc(got, byAge)
	slices.SortFunc(want, byAge)
	var oldest time.Duration
	for i, held := range got {
		require.Equal(t, want[i].Key, held.Key)
		require.Equal(t, want[i].Leader, held.Leader, held.Key)
		require.InDelta(t, want[i].Age, held.Age, float64(roundTrips), held.Key)
		oldest = held.Age
	}
	require.Equal(t, oldest, l.Stats().OldestHeld)
}

func TestAgeCountsFromTheGrantAndOutlastsRenewals(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("app:"))
		requireHeld(t, l)
		requireHeld(t, new(redlock.Locker))
		rival := w.Hold(w.Open(), "app:import", time.Minute)
		time.AfterFunc(30*time.Second, func() { _ = rival.Release(t.Context()) })
		k, err := l.Acquire(t.Context(), "import", time.Minute, redlock.AutoRenew(), redlock.WaitForever())
		require.NoError(t, err)
		time.Sleep(3 * time.Minute)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		requireHeld(t, l, redlock.HeldLock{Key: "import", Age: 3 * time.Minute})
	})
}

func TestLocksThatHaveEndedHaveNoAge(t *testing.T) {
	release := func(t *testing.T, k *redlock.Lock) { require.NoError(t, k.Release(t.Context())) }
	for name, c := range map[string]struct {
		opts []redlock.AcquireOption
		end  func(*testing.T, *redlock.Lock)
	}{
		"released":       {end: release},
		"within MinHold": {end: release, opts: []redlock.AcquireOption{redlock.MinHold(2 * time.Minute)}},
		"detached":       {end: func(t *testing.T, k *redlock.Lock) { require.NotEmpty(t, k.Detach()) }},
		"lost":           {end: func(_ *testing.T, k *redlock.Lock) { <-k.Done() }},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				first := w.Hold(l, "first", time.Minute, c.opts...)
				time.Sleep(time.Second)
				w.Hold(l, "second", time.Minute, redlock.AutoRenew())
				granted := time.Now()
				time.Sleep(time.Second)
				c.end(t, first)
				time.Sleep(time.Second)
				requireHeld(t, l, redlock.HeldLock{Key: "second", Age: time.Since(granted)})
				time.Sleep(3 * time.Minute) // MinHold ends
				requireHeld(t, l, redlock.HeldLock{Key: "second", Age: time.Since(granted)})
				require.NoError(t, l.Close())
				requireHeld(t, l)
			})
		})
	}
}

func TestOldestLockIsKnownWhateverTheOrderOfReleases(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, chance := w.Open(), rand.New(rand.NewPCG(1, 2))
		granted := make(map[*redlock.Lock]time.Time)
		var locks []*redlock.Lock
		for step := range 100 {
			if i := chance.IntN(6); i < len(locks) {
				require.NoError(t, locks[i].Release(t.Context()))
				delete(granted, locks[i])
				locks = slices.Delete(locks, i, i+1)
			} else {
				minHold := time.Duration(1+chance.IntN(8)) * time.Second
				k := w.Hold(l, fmt.Sprint("key", step), time.Hour, redlock.MinHold(minHold))
				granted[k] = time.Now()
				locks = append(locks, k)
			}
			time.Sleep(time.Second)
			var want []redlock.HeldLock
			for k, at := range granted {
				want = append(want, redlock.HeldLock{Key: k.Key(), Age: time.Since(at)})
			}
			requireHeld(t, l, want...)
		}
	})
}

// The exporters of metrics call the user's KeyLabel during a visit, and the application goes on meanwhile.
func TestAKeyThatIsAcquiredAgainDuringAScrapeIsVisitedOnce(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, locks := w.Open(), make(map[string]*redlock.Lock)
		for i := range 50 {
			k := w.Hold(l, fmt.Sprint("key", i), time.Hour)
			locks[k.Key()] = k
		}
		dropin.EachHeld(l, func(key string, _ time.Duration, _ bool) {
			require.Contains(t, locks, key)
			require.NoError(t, locks[key].Release(t.Context()))
			delete(locks, key)
			time.Sleep(time.Millisecond)
			w.Hold(l, key, time.Hour)
		})
		require.Empty(t, locks)
	})
}

func TestEachPermitAndReaderHasItsOwnAge(t *testing.T) {
	for _, opt := range []redlock.AcquireOption{redlock.Permits(2), redlock.Shared()} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			first := w.Hold(l, "pool", time.Hour, opt)
			time.Sleep(time.Minute)
			w.Hold(l, "pool", time.Hour, opt)
			time.Sleep(time.Minute)
			second := redlock.HeldLock{Key: "pool", Age: time.Minute}
			requireHeld(t, l, redlock.HeldLock{Key: "pool", Age: 2 * time.Minute}, second)
			require.NoError(t, first.Release(t.Context()))
			requireHeld(t, l, second)
		})
	}
}

func TestResumedLockCountsItsAgeFromResume(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		former := w.Hold(l, "import", time.Hour)
		time.Sleep(time.Minute)
		k, err := l.Resume(t.Context(), "import", former.Token(), time.Hour)
		require.NoError(t, err)
		time.Sleep(time.Second)
		requireHeld(t, l, redlock.HeldLock{Key: "import", Age: time.Second})

		_, err = l.Resume(t.Context(), "import", k.Token(), time.Hour, redlock.KeepToken())
		require.NoError(t, err)
		require.NotEmpty(t, k.Detach())
		time.Sleep(time.Minute)
		requireHeld(t, l, redlock.HeldLock{Key: "import", Age: time.Minute})
	})
}

func TestOnlyTheLockOfLeadIsALeadersAndReentrantCallsAddNoLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		inner := func(context.Context, *redlock.Lock) error {
			time.Sleep(time.Minute)
			requireHeld(t, l,
				redlock.HeldLock{Key: "leader", Age: 3 * time.Minute, Leader: true},
				redlock.HeldLock{Key: "import", Age: 2 * time.Minute})
			return nil
		}
		outer := func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Minute)
			return l.Do(ctx, "import", time.Minute, inner, redlock.Reentrant())
		}
		require.NoError(t, l.Lead(t.Context(), "leader", time.Minute, func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Minute)
			return l.Do(ctx, "import", time.Minute, outer, redlock.Reentrant())
		}))
		requireHeld(t, l)
	})
}
