package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func forceRelease(w *world.World, l *redlock.Locker, only func(string) bool) int {
	w.T.Helper()
	n, err := l.ForceRelease(w.T.Context(), "orders", only)
	require.NoError(w.T, err)
	return n
}

func TestAgeCountsFromTheAttemptThatWonOrFromTheTakeover(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(w.Open(), "orders", 20*time.Second)
		k := w.StartWaiting(l, "orders", redlock.AutoRenew()).Granted(t)
		time.Sleep(time.Minute)
		require.InDelta(t, time.Minute, inspected(w, l, "orders").Age, float64(time.Second))
		k, err := l.Resume(t.Context(), "orders", k.Detach(), time.Minute, redlock.MinHold(time.Hour))
		require.NoError(t, err)
		time.Sleep(5 * time.Second)
		require.InDelta(t, 5*time.Second, inspected(w, l, "orders").Age, float64(time.Second))
		require.NoError(t, k.Release(t.Context()))
		require.Zero(t, inspected(w, l, "orders").Age)
	})
}

func TestForceReleaseFreesTheChosenHoldersAndWakesAWaiter(t *testing.T) {
	for name, several := range map[string]redlock.AcquireOption{"permits": redlock.Permits(3), "readers": shared} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				holder, operator := w.Open(), w.Open()
				var spared *redlock.Lock
				for range 3 {
					if k := w.Hold(holder, "orders", time.Hour, several); k.Permit() == 0 {
						spared = k
					}
				}
				next := w.StartWaiting(w.Open(world.Patient), "orders")
				require.Equal(t, 2, forceRelease(w, operator, func(token string) bool { return token != spared.Token() }))
				time.Sleep(time.Second)
				require.NoError(t, spared.Renew(t.Context(), time.Hour))
				require.Equal(t, 1, forceRelease(w, operator, nil))
				time.Sleep(10 * world.HandoverTime)
				require.True(t, next.IsOver())
				require.NoError(t, next.Granted(t).Release(t.Context()))
				require.Zero(t, forceRelease(w, operator, nil))
				require.Zero(t, operator.Stats().Lost)
			})
		})
	}
}

func TestForceReleaseSparesAHolderThatHasComeSinceItLooked(t *testing.T) {
	for _, opts := range readerAndWriter {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "orders", time.Hour, opts...)
			require.Zero(t, forceRelease(w, w.Open(), func(string) bool {
				require.NoError(t, k.Release(t.Context()))
				k = w.Hold(l, "orders", time.Hour, opts...)
				return true
			}))
			require.NoError(t, k.Renew(t.Context(), time.Hour))
		})
	}
}

func TestForceReleaseFreesMinoritiesButOtherValuesOnlyIfAsked(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Store("orders", wire.NewToken("dead"), time.Hour)
		w.Nodes[1].Store("orders", wire.Readers, time.Hour)
		w.Nodes[2].Store("orders", "120.50", 0)
		n, err := l.ForceRelease(t.Context(), "orders", nil)
		require.ErrorContains(t, err, "may be data")
		require.Equal(t, 1, n)
		require.Equal(t, 1, forceRelease(w, l, func(value string) bool { return value == "120.50" }))
		w.RequireNoKey("orders")
	})
}

func TestForceReleaseSparesDataThatEndsLikeAToken(t *testing.T) {
	const id = "/4cOdK2wGLETKBW3PvgPWqA"
	for value, ttl := range map[string]time.Duration{"https://example.com/track" + id: 0, "listen to track" + id: time.Hour} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].Store("orders", value, ttl)
			_, err := w.Open().ForceRelease(t.Context(), "orders", nil)
			require.ErrorContains(t, err, "may be data")
			require.Equal(t, value, w.Nodes[0].Value("orders"))
		})
	}
}

func TestForceReleaseTakesAnotherTypeForAnAnswer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("orders", wire.NewToken("dead"), time.Hour)
		for _, f := range w.Nodes[1:] {
			f.Server().HSet("orders", "field", "value")
			forbid(f, "MGET")
		}
		require.Equal(t, 1, forceRelease(w, w.Open(), func(string) bool { return true }))
	})
}

func TestForceReleaseEndsTheLockersOwnHandlesAndHolds(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Hour)
		next := w.StartWaiting(l, "orders", redlock.MinHold(time.Hour))
		require.Equal(t, 1, forceRelease(w, l, nil))
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.NoError(t, next.Granted(t).Release(t.Context()))
		require.Equal(t, 1, forceRelease(w, l, nil))
		w.Nodes[0].RestartEmpty()
		time.Sleep(5 * time.Second)
		w.RequireNoKey("orders")
	})
}

func TestForceReleaseNeedsAQuorumAndOwesTheOtherNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(w.Open(), "orders", time.Hour).Detach()
		time.Sleep(time.Second)
		w.Nodes[2].Hang()
		begin := time.Now()
		n, err := l.ForceRelease(t.Context(), "orders", func(string) bool { w.Nodes[1].Stop(); return true })
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Zero(t, n)
		require.Less(t, time.Since(begin), 2*world.DefaultNodeTimeout)
		_, err = l.ForceRelease(t.Context(), "orders", nil)
		require.ErrorIs(t, err, redlock.ErrNoQuorum, "one node cannot tell that the key is free")
		w.Nodes[1].Start()
		w.Nodes[2].Resume()
		time.Sleep(5 * time.Second)
		w.RequireNoKey("orders")
	})
}

func TestAForcedReleaseOfAForeignValueIsNotOwed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Each(func(f *world.Node) { f.Store("orders", "locked", time.Hour) })
		w.Nodes[2].Stop()
		require.Equal(t, 1, forceRelease(w, l, func(string) bool { return true }))
		w.Nodes[2].Store("orders", "locked", time.Hour) // by its next holder
		w.Nodes[2].Start()
		time.Sleep(5 * time.Second)
		require.Equal(t, "locked", w.Nodes[2].Value("orders"))
	})
}

func TestForceReleaseInANewLockerWaitsOneTimeoutForASilentNode(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Hang()
		w.Nodes[1].Delay(30 * time.Millisecond)
		w.Nodes[1].Store("orders", wire.NewToken("dead"), time.Hour)
		begin := time.Now()
		require.Equal(t, 1, forceRelease(w, w.OpenNow(), nil))
		require.Less(t, time.Since(begin), 2*world.DefaultNodeTimeout)
	})
}

func TestForceReleaseFreesNothingIfItCannotGoOn(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(w.Open(), "orders", time.Hour, shared)
		ctx, cancel := context.WithCancel(t.Context())
		_, err := l.ForceRelease(ctx, "orders", func(string) bool { cancel(); return true })
		require.ErrorIs(t, err, context.Canceled)
		forbid(w.Nodes[0], "ZRANGE")
		_, err = l.ForceRelease(t.Context(), "orders", nil)
		require.ErrorContains(t, err, "readers cannot be listed")
		_, err = l.ForceRelease(t.Context(), "", nil)
		require.ErrorContains(t, err, "key is empty")
		_, err = new(redlock.Locker).ForceRelease(t.Context(), "orders", nil)
		require.ErrorIs(t, err, redlock.ErrClosed)
		require.Equal(t, wire.Readers, w.Nodes[0].Value("orders"))
	})
}

func TestForceReleaseOfAnOldHoldSparesThePresentHolder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[2].Store("orders", wire.Released("former", "former/1"), time.Hour)
		k := w.Hold(l, "orders", time.Minute, redlock.MinHold(time.Minute))
		require.Equal(t, 1, forceRelease(w, l, wire.IsReleased))
		require.NoError(t, k.Err())
	})
}
