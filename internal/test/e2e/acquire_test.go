package e2e

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestRealServersStoreTheTokenWithTheTTLAndExcludeOtherClients(t *testing.T) {
	t.Parallel()
	r := startReal(t, 5)
	l := r.open()
	ctx := t.Context()
	k, err := l.TryAcquire(ctx, "lock:jobprocessor", time.Minute)
	require.NoError(t, err)
	eventually(t, func() bool { return k.Nodes() == 5 })
	for _, c := range r.clients {
		require.Equal(t, k.Token(), c.Get(ctx, "lock:jobprocessor").Val())
		pttl := c.PTTL(ctx, "lock:jobprocessor").Val()
		require.LessOrEqual(t, pttl, time.Minute)
		require.Greater(t, pttl, 40*time.Second)
		require.False(t, c.SetNX(ctx, "lock:jobprocessor", "theirs", time.Minute).Val())
	}
	_, err = l.TryAcquire(ctx, "lock:jobprocessor", time.Minute)
	require.ErrorIs(t, err, redlock.ErrHeld)

	require.NoError(t, k.Renew(ctx, 3*time.Minute))
	require.NoError(t, k.Renew(ctx, 2*time.Minute))
	eventually(t, func() bool { // every node has had the second by now
		for _, c := range r.clients {
			if pttl := c.PTTL(ctx, "lock:jobprocessor").Val(); pttl > 2*time.Minute || pttl < time.Minute {
				return false
			}
		}
		return true
	})
	require.NoError(t, k.Release(ctx))
	r.eventuallyEmpty()

	for _, c := range r.clients {
		require.NoError(t, c.Set(ctx, "theirs", "v", 0).Err())
	}
	_, err = l.TryAcquire(ctx, "theirs", time.Minute)
	require.ErrorIs(t, err, redlock.ErrHeld)
}

func TestRealServersGrantToOneHolderAtATime(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	lockers := []*redlock.Locker{r.open(), r.open(), r.open()}
	var holders, grants atomic.Int32
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			for range 10 {
				err := lockers[i%3].Do(t.Context(), "orders", 10*time.Second, func(context.Context, *redlock.Lock) error {
					if holders.Add(1) != 1 {
						return fmt.Errorf("two holders")
					}
					grants.Add(1)
					time.Sleep(2 * time.Millisecond) // or a second holder would have no time to show
					holders.Add(-1)
					return nil
				}, redlock.Wait(0))
				require.NoError(t, err)
			}
		})
	}
	wg.Wait()
	require.EqualValues(t, 120, grants.Load())
	r.eventuallyEmpty()
}

func TestRealServersAKeyOfAnotherTypeIsRefusedAndNamed(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open()
	k := r.hold(l, "orders", time.Minute, false)
	for _, c := range r.clients {
		require.NoError(t, c.Del(t.Context(), "orders").Err())
		require.NoError(t, c.LPush(t.Context(), "orders", "x").Err())
	}
	_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrHeld)
	err = k.Renew(t.Context(), 10*time.Second)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "something else than a lock")
	_ = k.Release(t.Context())
}
