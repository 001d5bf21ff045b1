package api

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestHeldKeysLeavesOutLocksThatHaveEnded(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithKeyPrefix("app:"))
		w.Hold(l, "leader", time.Minute)
		w.Hold(l, "exports", time.Hour, redlock.Permits(2))
		w.Hold(l, "exports", time.Hour, redlock.Permits(2))
		w.Hold(l, "expired", time.Second)
		require.NoError(t, w.Hold(l, "finished", time.Minute, redlock.MinHold(time.Hour)).Release(t.Context()))
		time.Sleep(time.Second)
		require.Equal(t, []string{"exports", "exports", "leader"}, l.HeldKeys())
		require.Empty(t, new(redlock.Locker).HeldKeys())
	})
}

func TestLossIsToldAtUntilEvenIfEveryNodeHangs(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "orders", 2*time.Second, opts...)
			ctx, cancel := k.Context(t.Context())
			defer cancel()
			w.Each((*world.Node).Hang)
			<-k.Done()
			require.Zero(t, time.Until(k.Until()), "at until, not before or after")
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			require.ErrorIs(t, k.Err(), redlock.ErrLost)
			require.ErrorContains(t, k.Err(), `"orders"`)
			require.Zero(t, k.Validity())

			begin := time.Now()
			require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost)
			require.Zero(t, time.Since(begin), "without any I/O")
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
			_, err := l.TryAcquire(t.Context(), "orders", 2*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.LessOrEqual(t, time.Since(begin), 2*world.DefaultNodeTimeout)
		})
	}
}

func TestContextOfAnEndedLockHasEnded(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		type name struct{}
		parent := context.WithValue(t.Context(), name{}, "v")
		ctx, cancel := k.Context(parent)
		require.NoError(t, ctx.Err())
		require.Equal(t, "v", ctx.Value(name{}))
		cancel()
		require.ErrorIs(t, context.Cause(ctx), context.Canceled)
		require.NoError(t, k.Err(), "the lock does not end with the context")
		require.NoError(t, k.Release(t.Context()))
		ctx, cancel = k.Context(parent)
		defer cancel()
		require.ErrorIs(t, ctx.Err(), context.Canceled)
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
	})
}

func TestHandlesAreSafeForConcurrentUse(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Second, redlock.AutoRenew(), redlock.MaxHold(5*time.Second))
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				for range 5 {
					_, _, _, _, _ = k.Key(), k.Token(), k.Owner(), k.Until(), k.Nodes()
					if err := k.Renew(t.Context(), time.Second); err != nil {
						require.ErrorIs(t, err, redlock.ErrReleased)
					}
					ctx, cancel := k.Context(t.Context())
					_, _, _ = k.Validity(), k.Err(), ctx.Err()
					cancel()
					time.Sleep(time.Duration(i) * time.Millisecond)
				}
				if i == 49 {
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestAZeroLockPanicsNowhere(t *testing.T) {
	for name, k := range map[string]*redlock.Lock{"zero": {}, "nil": nil} {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, k.Key())
			require.Empty(t, k.Keys())
			require.Empty(t, k.Token())
			require.Empty(t, k.Owner())
			require.Zero(t, k.Fence())
			require.True(t, k.Until().IsZero())
			require.Zero(t, k.Validity())
			require.Zero(t, k.Nodes())
			<-k.Done()
			require.ErrorIs(t, k.Err(), redlock.ErrReleased)
			require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrReleased)
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
			ctx, cancel := k.Context(t.Context())
			defer cancel()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
		})
	}
}

func TestAZeroLockerIsLikeAClosedOne(t *testing.T) {
	var l redlock.Locker
	ctx, both := t.Context(), []string{"a", "b"}
	_, try := l.TryAcquire(ctx, "a", time.Second)
	_, tryAll := l.TryAcquireAll(ctx, both, time.Second)
	_, acquire := l.Acquire(ctx, "a", time.Second)
	_, acquireAll := l.AcquireAll(ctx, both, time.Second)
	_, resume := l.Resume(ctx, "a", "token", time.Second)
	_, inspect := l.Inspect(ctx, "a")
	_, check := l.Check(ctx)
	do := l.Do(ctx, "a", time.Second, func(context.Context, *redlock.Lock) error { panic("not acquired") })
	for _, err := range []error{try, tryAll, acquire, acquireAll, resume, inspect, check, do} {
		require.ErrorIs(t, err, redlock.ErrClosed)
	}
	require.Zero(t, l.Stats())
	require.NoError(t, l.Close())
}
