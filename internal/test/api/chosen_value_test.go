package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The node misses the release. By the time it is back, a later lock has the same value.
func TestMissedReleaseOfAChosenValueDoesNotFreeALaterLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Refuse(fakenode.ErrRefused)
		require.Error(t, dropin.Release(t.Context(), l, "orders", "chosen", time.Minute, true))
		w.Nodes[0].Store("orders", "chosen", time.Minute)
		w.Nodes[0].Refuse(nil)
		time.Sleep(10 * time.Second)
		require.Equal(t, "chosen", w.Nodes[0].Value("orders"))
	})
}

func TestReleaseOfAValueUnderAnotherKeyEndsNoLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		require.Error(t, dropin.Release(t.Context(), l, "stock", k.Token(), time.Minute, true))
		require.NoError(t, k.Err())
	})
}
