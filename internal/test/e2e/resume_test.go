package e2e

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersALockIsHandedOverByItsToken(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	first := openURLs(t, redistest.URLs(servers), redlock.WithFencing())
	settle(t, first)
	k, err := first.TryAcquire(t.Context(), "orders", 20*time.Second)
	require.NoError(t, err)
	everywhere(t, k, 3)
	second := openURLs(t, redistest.URLs(servers), redlock.WithFencing())
	settle(t, second) // servers that it meets during the call might have started then, as their age is in whole seconds
	again, err := second.Resume(t.Context(), "orders", k.Token(), 20*time.Second)
	require.NoError(t, err)
	require.NotEqual(t, k.Token(), again.Token())
	require.Equal(t, k.Owner(), again.Owner())
	require.Greater(t, again.Fence(), k.Fence())
	_, err = second.Resume(t.Context(), "orders", k.Token(), 20*time.Second)
	require.ErrorIs(t, err, redlock.ErrLost, "a token can be resumed once")
	require.ErrorIs(t, k.Renew(t.Context(), 20*time.Second), redlock.ErrLost)
	require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)

	same, err := first.Resume(t.Context(), "orders", again.Token(), 20*time.Second, redlock.KeepToken())
	require.NoError(t, err, "the former holder has not touched the new lock")
	require.Equal(t, again.Token(), same.Token())
	require.Equal(t, again.Fence(), same.Fence())
	require.NoError(t, same.Release(t.Context()))
	_, err = second.Resume(t.Context(), "orders", again.Token(), 20*time.Second)
	require.ErrorIs(t, err, redlock.ErrLost)
}

func TestRealServersHandALockToOneOfSeveralThatResumeIt(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	lockers := []*redlock.Locker{r.open(), r.open(), r.open()}
	k := r.hold(r.open(), "orders", time.Minute, false)
	for range 2 {
		heirs := make(chan *redlock.Lock, len(lockers))
		var resuming sync.WaitGroup
		for _, l := range lockers {
			resuming.Go(func() {
				if heir, err := l.Resume(t.Context(), "orders", k.Token(), time.Minute); err == nil {
					heirs <- heir
				} else if !errors.Is(err, redlock.ErrLost) {
					t.Error(err)
				}
			})
		}
		resuming.Wait()
		require.Len(t, heirs, 1)
		k = <-heirs
	}
	require.NoError(t, k.Release(t.Context()))
}
