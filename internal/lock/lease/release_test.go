package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAReleaseGoesOnlyWhereTheTokenMayBe(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := deafLease(w.Open())
		queued := func(i int) int { return l.nodes.Node(i).Stats().Queued }
		l.on[0].token, l.on[1].token, l.on[2].token = absent, maybe, present
		d := l.newDeletion(releaseCmd, NoGate, l.start)
		d.round.SendAll()
		require.Equal(t, round.Tally{Nodes: 3, Quorum: 2, Refused: 1}, d.round.Tally())
		require.Equal(t, []int{0, 1, 1}, []int{queued(0), queued(1), queued(2)})

		e := l.newExtension(renewCmd, l.start, time.Second, wire.Extends)
		e.round.SendAll()
		require.Equal(t, round.Tally{Nodes: 3, Quorum: 2}, e.round.Tally(), "a renewal asks all nodes")
		require.Equal(t, 1, queued(0))
	})
}

func TestAReleaseGoesWhereACutOffRenewalMayStillArrive(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", 30*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[2].Hang()
		require.NoError(t, l.Renew(t.Context(), 30*time.Second, 0)) // cut off on node 2
		time.Sleep(time.Second)
		require.NoError(t, w.Nodes[2].Server().Set("orders", "someone"))
		l.mu.Lock()
		l.on[2].token = absent // as after a renewal that was refused over another connection
		require.NotZero(t, l.on[2].late)
		l.mu.Unlock()
		w.Nodes[2].Server().Del("orders")
		require.NoError(t, l.Release(t.Context(), l.nodes.Now()))
		w.Nodes[2].Store("orders", l.Token(), time.Minute) // as if the late command had stored it
		w.Nodes[2].Resume()
		time.Sleep(3 * time.Second)
		w.RequireNoKey("orders")
	})
}

// A renewal that is cut off after Release makes a debt, and debts are sent before queued calls.
func TestAKeyThatAnOwedReleaseRemovedIsNoLoss(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		l := w.Hold("job", time.Minute)
		renewal := queuedRenewal(l)
		require.True(t, renewal.depart(0))
		l.mu.Lock()
		release, _ := l.endByRelease(l.nodes.Now())
		l.mu.Unlock()
		renewal.Answer(callTo(0), cutOffAnswer)
		time.Sleep(time.Millisecond)
		w.RequireNoKey("job")
		require.NoError(t, l.awaitRelease(release, l.nodes.Deadline(l.nodes.Now(), time.Second)))
	})
}
