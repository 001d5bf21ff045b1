package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestWokenWaiterKeepsItsPermitOrPassesItOn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, slow := w.open(), w.open(patient)
		for _, s := range slow.listeners {
			s.Wake = func(string) {}
		}
		locks := w.holdPermits(l, 2)
		ctx, giveUp := context.WithCancel(t.Context())
		w.acquires(ctx, slow, "exports", time.Minute, Permits(2), Wait(0))
		time.Sleep(10 * time.Millisecond)
		second := w.waits(w.open(patient), "exports", Permits(2))
		require.NoError(t, locks[1].Release(t.Context()))
		_, err := l.TryAcquire(t.Context(), "exports", time.Minute, Permits(2))
		require.ErrorIs(t, err, ErrHeld, "a newcomer does not overtake")
		giveUp()
		time.Sleep(handoverTime)
		require.True(t, second.over())

		w.waits(slow, "exports", Permits(2))
		require.NoError(t, second.granted(t).Release(t.Context()))
		time.Sleep(260 * time.Millisecond)
		w.hold(l, "exports", time.Minute, Permits(2))
	})
}

func TestNamesAndNumbersOfPermits(t *testing.T) {
	seen := make(map[string]bool)
	for _, key := range []string{"x", "{x}", "{x}:", "x:", "{{x}}", "a}b", "{}", "}", "a{x}b", "7"} {
		for i, name := range permitNames(key, 12) {
			require.False(t, seen[name], name)
			seen[name] = true
			back, permit := wire.SplitPermit(name)
			require.Equal(t, []any{key, i, listName(key)}, []any{back, permit, listName(name)})
		}
	}
	require.NotEmpty(t, ownerOf(wire.Promised), "waiters would poll as behind another library")
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		for _, n := range []int{-1, 0, 1001} {
			_, err := l.Acquire(t.Context(), "x", time.Minute, Permits(n))
			require.ErrorContains(t, err, "is outside 1 … 1,000")
		}
		w.hold(l, "x", time.Minute, Permits(1000))
		_, err := l.TryAcquire(t.Context(), "{x}:redlock-permit-1", time.Minute)
		require.ErrorContains(t, err, "keeps names")
	})
}
