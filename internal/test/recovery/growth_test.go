package recovery

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The holder has no connection to the new shard yet, so nothing tells it of the flush.
func TestAKeyThatHasMovedToANewShardIsLostOnlyIfThatWasFlushed(t *testing.T) {
	for name, next := range map[string]func(t *testing.T, k *redlock.Lock) error{
		"Release": func(t *testing.T, k *redlock.Lock) error { return k.Release(t.Context()) },
		"Renew":   func(t *testing.T, k *redlock.Lock) error { return k.Renew(t.Context(), time.Hour) },
		"no call": func(_ *testing.T, k *redlock.Lock) error {
			time.Sleep(30 * time.Second)
			return k.Err()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, want := range []error{nil, redlock.ErrLost} {
				world.Run(t, 0, func(t *testing.T, w *world.World) {
					s := newSite(w, fakesite.Cluster, 3)
					l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
					k := w.Hold(l, fakesite.KeyIn(0, "job"), time.Hour)
					time.Sleep(time.Second)
					added := s.AddShard()
					s.move(0, added, 0)
					if want != nil {
						added.Primary.Server().FlushAll()
					}
					require.ErrorIs(t, next(t, k), want)
				})
			}
		})
	}
}

func TestAShardThatLeavesHidesNoFlushOfTheShardThatReplacesIt(t *testing.T) {
	for _, want := range []error{nil, redlock.ErrLost} {
		world.Run(t, 0, func(t *testing.T, w *world.World) {
			s := newSite(w, fakesite.Cluster, 3)
			l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
			k := w.Hold(l, fakesite.KeyIn(0, "job"), time.Hour)
			leaving, added := s.Owners[0], s.AddShard()
			for r := range fakesite.Ranges / 3 {
				s.move(r, added, 0)
			}
			s.Remove(leaving)
			if want != nil {
				added.Primary.Flush()
			}
			time.Sleep(30*time.Second + settle) // until the next discovery
			require.ErrorIs(t, k.Release(t.Context()), want)
		})
	}
}

func TestALockOutlastsASilenceOfItsPrimaryWhileAShardJoins(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 3)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		k := w.Hold(l, fakesite.KeyIn(0, "job"), time.Hour)
		s.move(fakesite.Ranges-1, s.AddShard(), 0)
		thaw := s.Owners[0].Primary.Freeze()
		time.Sleep(time.Minute)
		thaw()
		time.Sleep(settle)
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestAHoldIsRestoredIfItsShardHasDiedAndAnotherHasGotItsSlots(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 3)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		key, dead, heir := fakesite.KeyIn(0, "job"), s.Shards[0], s.Shards[1]
		require.NoError(t, w.Hold(l, key, ttl, redlock.MinHold(time.Hour)).Release(t.Context()))
		dead.Primary.Crash()
		s.Locked(func() { copy(s.Owners[:], slices.Repeat([]*fakesite.Shard{heir}, fakesite.Ranges/3)) })
		s.Remove(dead)
		time.Sleep(time.Minute)
		require.NotEmpty(t, heir.Primary.Value(key))
	})
}

func TestALockOnItsWayToANewShardOutlastsTheFailoverOfAnotherShard(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 3)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		k := w.Hold(l, fakesite.KeyIn(0, "job"), time.Hour)
		s.BeginMove(0, s.AddShard())
		s.MoveKeys(0, 1)
		s.promote(s.Shards[1], false)
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestTheOnlyPrimaryIsFollowedToAnAddressThatHasChangedHands(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 1)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		w.Hold(l, "held", time.Hour)
		sh := s.Shards[0]
		first, second := sh.Primary, sh.Replica
		thaw := first.Freeze() // so that the Locker connects to the replica
		time.Sleep(2 * time.Second)
		s.Locked(func() { first.Name, second.Name = second.Name, first.Name })
		s.SwapAddresses(first, second)
		s.promote(sh, true)
		thaw()
		time.Sleep(2 * time.Second)
		s.promote(sh, true)
		time.Sleep(calm)
		require.NoError(t, useFreeKeys(s, l))
	})
}

func TestAReleaseIsRepeatedSlowlyWhileItsSlotMovesToAServerThatIsDown(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 3)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		k, added := w.Hold(l, fakesite.KeyIn(0, "job"), time.Hour), s.AddShard()
		s.BeginMove(0, added)
		s.MoveKeys(0, 1)
		added.Primary.Crash()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum)
		before := s.Commands.Load()
		time.Sleep(time.Second)
		require.Less(t, s.Commands.Load()-before, int64(100))

		added.Primary.Boot(true)
		time.Sleep(calm)
		require.Empty(t, added.Primary.Value(k.Key()))
	})
}

func TestALateAcquireIsUndoneAlthoughItsSlotsNewServerHangsForManyTTLs(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		const ttl = 3 * time.Second
		s := newSite(w, fakesite.Cluster, 3)
		key, target := fakesite.KeyIn(0, "job"), s.Shards[2]
		tokens := make(chan string, 100)
		s.Trace = func(_, _ string, args ...any) {
			if rest, isAcquire := strings.CutPrefix(args[0].(string), "SET "+key); isAcquire {
				tokens <- strings.Fields(rest)[0]
			}
		}
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		require.NoError(t, useFreeKeys(s, l))
		s.BeginMove(0, target)
		thaw := target.Primary.Freeze()
		_, err := l.TryAcquire(t.Context(), key, ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(10 * ttl)

		thaw()
		require.NoError(t, target.Primary.Server().Set(key, <-tokens)) // the acquire has waited in its socket
		time.Sleep(ttl / 2)
		require.Empty(t, target.Primary.Value(key))
	})
}
