package promises

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

// The tests in this file store data that the latest release does not write, but that nodes may still have.

// undatedToken has 16 random bytes, and no time.
const undatedToken = "vm:4711/q3Zr8kVb1x-TgN0aLw7uYA"

func TestLocksWithUndatedTokensAreRespectedAndResumed(t *testing.T) {
	t.Parallel()
	n := startNodes(t)
	l := n.open(t, unhurried...)
	n.store(t, "SET", "orders", undatedToken, "EX", 3600)
	n.store(t, "SET", "catalog", "readers/redlock-shared-holders", "EX", 3600)
	n.store(t, "ZADD", "{catalog}:redlock-readers", time.Now().Add(time.Hour).UnixMilli(), undatedToken+".shared")
	for key, token := range map[string]string{"orders": undatedToken, "catalog": undatedToken + ".shared"} {
		_, err := l.TryAcquire(t.Context(), key, time.Hour)
		require.ErrorIs(t, err, redlock.ErrHeld, key)
		lock, err := l.Resume(t.Context(), key, token, time.Hour, redlock.KeepToken())
		require.NoError(t, err, key)
		require.NoError(t, lock.Release(t.Context()), key)
		_, err = l.Acquire(t.Context(), key, time.Hour, redlock.Wait(patience))
		require.NoError(t, err, key)
	}
}

func TestFencesUnderTheShortNameAreContinued(t *testing.T) {
	t.Parallel()
	n := startNodes(t)
	l := n.open(t, append(unhurried, redlock.WithFencing())...)
	last := time.Now().Add(time.Hour).UnixMicro() // fences follow the clock, so they would pass an earlier time anyway
	for key, name := range map[string]string{"plain": "{plain}:fence", "{tagged}:key": "{tagged}:key:fence"} {
		n.store(t, "SET", name, last)
		lock, err := l.TryAcquire(t.Context(), key, time.Hour)
		require.NoError(t, err, key)
		require.Greater(t, lock.Fence(), last, key)
	}
}
