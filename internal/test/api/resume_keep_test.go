package api

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The first node has the larger fence of a rival's failed attempt, so Resume asks all nodes for the holder's fence.
func TestKeepTokenGetsNoWrongFenceIfItsSurveyFails(t *testing.T) {
	for _, cancels := range []bool{false, true} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(redlock.WithFencing()), "job", time.Minute)
			l := w.Open(redlock.WithFencing())
			w.Nodes[0].SetFence(t, "job", k.Fence()+5)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for _, f := range w.Nodes[1:] {
				f.Fail(func(command string) string {
					if cancels && strings.Contains(command, world.InspectScript.SHA) {
						cancel()
					}
					return forbidding("EVALSHA " + world.InspectScript.SHA)(command)
				})
			}
			same, err := l.Resume(ctx, "job", k.Token(), time.Minute, redlock.KeepToken())
			if cancels {
				require.ErrorIs(t, err, context.Canceled)
				return
			}
			require.NoError(t, err)
			require.Equal(t, k.Fence(), same.Fence())
		})
	}
}

// A client that hides its connections notices a restart only by asking, which it must go on doing for its last lock.
func TestLockResumedWithKeepTokenIsRestoredAfterAnotherLockHasEnded(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		token := w.Hold(w.Open(), "job", time.Minute).Detach()
		l := w.OpenHidden()
		_, err := l.Resume(t.Context(), "job", token, time.Minute, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, w.Hold(l, "other", time.Minute).Release(t.Context()))
		time.Sleep(3 * time.Second)
		w.Nodes[0].RestartEmpty()
		time.Sleep(time.Second)
		require.Equal(t, token, w.Nodes[0].Value("job"))
	})
}

func TestResumedHoldIsKeptForItsNewMinHold(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		require.NoError(t, w.Hold(w.Open(), "orders", time.Minute, redlock.MinHold(time.Minute)).Release(t.Context()))
		hold := w.Nodes[0].Value("orders")
		k, err := w.Open().Resume(t.Context(), "orders", hold, time.Minute, redlock.KeepToken(), redlock.MinHold(time.Hour))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(2 * time.Minute)
		requireRefused(t, w.Open())
	})
}
