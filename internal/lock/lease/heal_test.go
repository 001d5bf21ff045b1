package lease

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNodeThatAnswersBetweenVerdictAndConclusionIsHealed(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		time.Sleep(2 * time.Millisecond) // until all nodes have the key
		w.Nodes[2].Server().FlushAll()
		w.Nodes[2].Delay(time.Millisecond)
		e := l.newRenewal(time.Hour)
		e.round.Run(t.Context(), l.nodes.Deadline(l.nodes.Now(), time.Second))
		time.Sleep(10 * time.Millisecond) // the caller's goroutine is slow to wake
		l.applyRenewal(e)
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 3, w.Count("orders", l.Token()))
		require.Greater(t, w.Nodes[2].TTL("orders"), l.Validity(), "for the new validity")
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

// The release of a job is cut off, so the node is owed the hold. The hold finds the key free, and the repeated release then
// finds the hold. The job was not protected to its end, unless the key has expired after Release was called.
func TestAnOwedHoldThatFindsTheKeyFreeShowsALossUnlessTheKeyHasExpired(t *testing.T) {
	for _, c := range []struct {
		name           string
		minHold, after time.Duration
		isConfirmed    bool
	}{
		{"the key was deleted", time.Hour, time.Second, false},
		{"the token has expired", time.Hour, time.Minute, true},
		{"the hold of the first release has expired", time.Second, time.Second, true},
	} {
		InWorld(t, 1, func(t *testing.T, w *World) {
			s := newRestartStory(w)
			s.minHold = c.minHold
			first, _ := s.endByRelease(*s.now)
			first.answer(0, cutOffAnswer)
			hold := &healing{lease: s.Lease, owed: true}
			hold.Take(nil)
			s.pass(c.after)
			hold.Answer(nil, foundFree)
			repeated := s.newDeletion(keepCmd, NoGate, *s.now)
			repeated.answer(0, foundOurs)
			require.Equal(t, c.isConfirmed, repeated.round.Won(), c.name)
		})
	}
}

// A hold is under way when MinHold ends, and a partition delays it for longer than the TTL.
func TestAHoldThatArrivesLongAfterMinHoldIsDeleted(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("job", 100*time.Millisecond)
		l.minHold = time.Second
		require.NoError(t, l.Release(t.Context(), l.nodes.Now()))
		(&healing{lease: l}).Take(nil)
		w.Nodes[0].Refuse(io.EOF)
		time.Sleep(5 * time.Second)
		w.Nodes[0].Store("job", l.holdToken(), time.Second)
		w.Nodes[0].Refuse(nil)
		time.Sleep(900 * time.Millisecond)
		w.RequireNoKey("job")
	})
}
