package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about whether Release reports a loss where there was one, and only there.

// releaseWithLostReply lets the node run the release, and breaks the connection before the reply is sent.
func releaseWithLostReply(t *testing.T, k *redlock.Lock, n *world.Node, meanwhile func()) error {
	n.Mute()
	release := world.Go(func() error { return k.Release(t.Context()) })
	time.Sleep(10 * time.Millisecond)
	meanwhile()
	n.Cut()
	n.Resume()
	return <-release
}

func TestARenewalThatWasCutOffDoesNotExcuseAMissingKey(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "job", time.Minute)
		w.Nodes[0].Deafen()
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.Nodes[0].Server().Del("job")
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.Zero(t, l.Stats().Holding)
	})
}

func TestAHoldThatWasCutOffDoesNotExcuseARivalsToken(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(time.Minute))
		w.Nodes[0].Store("job", "rival", time.Minute)
		w.Nodes[0].Deafen()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

func TestAFailoverBeforeTheLockDoesNotMakeARepeatedReleaseALoss(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, n := w.Open(), w.Nodes[0]
		w.Hold(l, "watched", 5*time.Second)
		failOverToEmpty(n)
		time.Sleep(10 * time.Second)
		k := w.Hold(l, "job", 5*time.Second)
		require.NoError(t, releaseWithLostReply(t, k, n, func() { n.Store("job", "next", time.Minute) }))
	})
}

// A node that has restarted alone has no vote for a TTL, so no rival can have used the five seconds before the restore.
func TestALateRestoreOnANodeThatRestartedAloneConfirmsTheRelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k, n := w.Hold(w.Open(), "job", time.Minute), w.Nodes[1]
		time.Sleep(time.Second)
		failContaining(n, "job", "ERR not yet")
		n.RestartEmpty()
		time.Sleep(5 * time.Second)
		n.Fail(nil)
		time.Sleep(time.Second)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
	})
}

// A rival's failed attempt keeps the token off a restarted node, and is rolled back just before the release.
func TestARestartedNodeThatRefusedARenewalStillConfirmsTheRelease(t *testing.T) {
	for restarts := range 2 { // one of them is not the gate, which is always asked
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k, n := w.Hold(w.Open(), "job", time.Minute), w.Nodes[restarts]
			time.Sleep(time.Second)
			w.Nodes[2].Stop()
			n.RestartEmpty()
			n.Store("job", "a rival's attempt", time.Minute)
			time.Sleep(time.Second)
			require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrNoQuorum)
			n.Server().Del("job")
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

// The restart is noticed during the release, so no restore has looked at the lock.
func TestTheRestartOfAnotherShardDoesNotExcuseAMissingKey(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		low, high := primariesOf(w)
		l := openSharded(w, redlock.WithNodeTimeout(5*time.Second))
		time.Sleep(time.Second) // the primaries may have exported keys until the first look
		w.Hold(l, low.key(1), time.Minute)
		k := w.Hold(l, low.key(0), time.Minute)
		time.Sleep(3 * time.Second)
		low.Server().Del(k.Key())
		low.Delay(100 * time.Millisecond)
		high.RestartEmpty()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

// The hold is stored, but the reply of the last node is lost, and the repeat reaches node 0 after MinHold. Of two nodes, node 0
// has confirmed the hold already.
func TestAHoldThatExpiresBeforeTheRepeatOfItsReleaseArrivesIsNoLoss(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(redlock.WithNodeTimeout(time.Second)), "job", time.Minute, redlock.MinHold(50*time.Millisecond))
			err := releaseWithLostReply(t, k, w.Nodes[nodes-1], func() { w.Nodes[0].Delay(100 * time.Millisecond) })
			require.NoError(t, err, "%d nodes", nodes)
		})
	}
}

func TestALockThatARenewalFoundLostLeavesNoHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(time.Hour))
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("job")
		w.Nodes[1].Server().Del("job")
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.Zero(t, k.Nodes())
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		w.RequireNoKey("job")
	})
}

// Close cuts the validity to a second, and the work takes two to stop.
func TestALockThatRunsOutDuringCloseLeavesNoHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithNodeTimeout(5 * time.Second))
		ctx, cancel := context.WithCancel(t.Context())
		_, result := startWork(ctx, l, (*redlock.Locker).Do, 2*time.Second, []redlock.AcquireOption{redlock.MinHold(time.Hour)})
		cancel()
		require.NoError(t, l.Close())
		require.ErrorIs(t, <-result, redlock.ErrLost)
		w.RequireNoKey("job")
	})
}
