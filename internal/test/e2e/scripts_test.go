package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRealServersThatAreFullRenewAndTakeAHold(t *testing.T) {
	t.Parallel()
	r := startReal(t, 1)
	l := r.open(redlock.WithFencing())
	k, err := l.TryAcquire(t.Context(), "nightly", ampleTTL, redlock.MinHold(time.Hour))
	require.NoError(t, err)
	plainly(t, r.servers, "config", "set", "maxmemory", "1")
	require.ErrorContains(t, r.clients[0].Set(t.Context(), "other", "", 0).Err(), "OOM")

	require.NoError(t, k.Renew(t.Context(), ampleTTL))
	require.NoError(t, k.Release(t.Context()))
	require.True(t, wire.IsReleased(r.clients[0].Get(t.Context(), "nightly").Val()))
	require.Greater(t, r.clients[0].PTTL(t.Context(), "nightly").Val(), 50*time.Minute)
}

func TestRealServersWithoutReplicateCommandsKeepAFenceForItsLife(t *testing.T) {
	t.Parallel()
	const without = "local redis = {call = redis.call, pcall = redis.pcall}\n"
	c, keys := startReal(t, 1).clients[0], []any{"orders", "stock"}
	acquire, renew := wire.ScriptOf(without+seam.Scripts.Acquire.Body), wire.ScriptOf(without+seam.Scripts.Renew.Body)
	fence := fmt.Sprint(time.Now().Add(time.Hour).UnixMicro())
	for _, args := range [][]any{
		acquire.ByEval(wire.AcquireArgs(acquire, keys, "token", time.Minute, fence, 24*time.Hour, wire.Listing{})),
		renew.ByEval(wire.RenewArgs(renew, keys, "token", time.Minute, wire.Extends, fence, 24*time.Hour)),
	} {
		require.NoError(t, c.Do(t.Context(), args...).Err())
		for _, key := range keys {
			life := c.PTTL(t.Context(), wire.FenceName(key.(string))).Val()
			require.InDelta(t, 25*time.Hour, life, float64(10*time.Minute), "its life, and its lead on the clock")
		}
	}
}
