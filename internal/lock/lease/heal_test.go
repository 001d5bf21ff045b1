package lease

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestReleasedLockIsNotHealed(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		require.NoError(t, l.Release(t.Context(), l.nodes.Now()))
		_, wanted := (&healing{lease: l}).Take(nil)
		require.False(t, wanted)
	})
}

func TestNodeThatAnswersBetweenVerdictAndConclusionIsHealed(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		time.Sleep(2 * time.Millisecond) // until all nodes have the key
		w.Nodes[2].Server().FlushAll()
		w.Nodes[2].Delay(time.Millisecond)
		e := l.newRenewal(time.Minute)
		e.round.Run(t.Context(), l.nodes.Deadline(l.nodes.Now(), time.Second))
		time.Sleep(10 * time.Millisecond) // the caller's goroutine is slow to wake
		l.applyRenewal(e)
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 3, w.Count("orders", l.Token()))
	})
}

// The server has the release script, but lacks the one that heals.
func TestHealingThatTheReleaseOvertakesIsTakenBack(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		var missed atomic.Bool
		w.Nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA "+Scripts.Renew.SHA) && !missed.Swap(true) {
				return "NOSCRIPT No matching script"
			}
			return ""
		})
		l.heal(0)
		time.Sleep(time.Microsecond)
		require.NoError(t, l.Release(t.Context(), l.nodes.Now()))
		time.Sleep(10 * time.Millisecond)
		w.RequireNoKey("orders")
	})
}
