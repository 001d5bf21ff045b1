package api

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// The process is stopped while its node restarts, and its release meets the dead socket.
func TestARepeatedReleaseReportsOnlyAGapThatWasOpenAtItsCall(t *testing.T) {
	for name, opts := range map[string][]redlock.AcquireOption{
		"plain": nil, "reader": {redlock.Shared()}, "hold": {redlock.MinHold(time.Minute)},
	} {
		for stop, want := range map[time.Duration]error{0: nil, 4 * time.Second: redlock.ErrLost} {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var stopped atomic.Int64
				l := w.OpenWithClock(func() clock.Instant { return world.Now().Add(time.Duration(stopped.Load())) })
				k := w.HoldAll(l, []string{"job"}, time.Minute, opts...)
				time.Sleep(10 * time.Millisecond)
				w.Nodes[0].Move()
				w.Nodes[0].StartedAgo(stop)
				stopped.Store(int64(stop))
				require.ErrorIs(t, k.Release(t.Context()), want, "%s after %v", name, stop)
			})
		}
	}
}

// The holder has finished its work in time, so it is no loss if the process is stopped while the release is on its way.
func TestAGapThatOpensAfterTheCallOfReleaseIsNoLoss(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var stopped atomic.Int64
		l := w.OpenWithClock(func() clock.Instant { return world.Now().Add(time.Duration(stopped.Load())) })
		k := w.Hold(l, "job", time.Minute)
		time.Sleep(10 * time.Millisecond)
		w.Nodes[0].Delay(10 * time.Millisecond)
		w.Nodes[0].Move()
		time.AfterFunc(time.Millisecond, func() {
			w.Nodes[0].StartedAgo(4 * time.Second)
			stopped.Store(int64(4 * time.Second))
		})
		require.NoError(t, k.Release(t.Context()))
	})
}

// The lock is on two nodes of three, and one of the two loses it.
func TestARepeatedReleaseKeepsTheRefusalsOfItsFirstRound(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("job", "other", time.Minute)
		l := w.Open()
		k := w.Hold(l, "job", time.Minute)
		time.Sleep(10 * time.Millisecond)
		w.Nodes[1].Refuse(errors.New("connection refused"))
		w.Nodes[2].Deafen()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum, "only one node has confirmed")
	})
}

func TestAnOwedHoldDoesNotHideThatTheKeyWasGone(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute, redlock.MinHold(time.Minute))
		w.Nodes[0].Server().Del("job")
		w.Nodes[0].Deafen()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
	})
}

// An acquire and its rollback are given up, so the rollback is repeated for seconds. Meanwhile the key has other holders.
func TestRepeatedRollbacksSpareLaterLocksOfTheirKey(t *testing.T) {
	for name, opts := range map[string][]redlock.AcquireOption{
		"plain": nil, "reader": {redlock.Shared()}, "hold": {redlock.MinHold(time.Minute)}, "KeepToken": nil,
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			l, n := w.Open(), w.Nodes[0]
			n.Hang()
			_, err := l.TryAcquire(t.Context(), "job", time.Minute, opts...)
			require.Error(t, err)
			time.Sleep(3 * time.Second)
			n.Resume()
			time.Sleep(100 * time.Millisecond)
			k := w.Hold(l, "job", time.Minute, opts...)
			switch name {
			case "hold":
				require.NoError(t, k.Release(t.Context()))
			case "KeepToken":
				_, err = l.Resume(t.Context(), "job", k.Detach(), time.Minute, redlock.KeepToken())
				require.NoError(t, err)
			}
			value := n.Value("job")
			require.NotEmpty(t, value, name)
			time.Sleep(2 * time.Second)
			require.NotZero(t, l.Stats().Nodes[0].Debts, name)
			time.Sleep(10 * time.Second)
			require.Zero(t, l.Stats().Nodes[0].Debts, name)
			require.Equal(t, value, n.Value("job"), name)
		})
	}
}

// The release meets a dead server, the process is stopped for 3 s, and the repeat finds the token of a rival with a new Locker.
// A restarted server has made that rival wait until the work was over, but a successor with a long uptime has not.
func TestARepeatedReleaseReportsARivalAfterAFailoverButNotAfterARestart(t *testing.T) {
	const stop = 3 * time.Second
	for name, opts := range map[string][]redlock.AcquireOption{"plain": nil, "reader": {redlock.Shared()}} {
		for uptime, want := range map[time.Duration]error{time.Hour: redlock.ErrLost, stop: nil} {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var stopped atomic.Int64
				l := w.OpenWithClock(func() clock.Instant { return world.Now().Add(time.Duration(stopped.Load())) })
				n, k := w.Nodes[0], w.Hold(l, "job", time.Minute, opts...)
				time.Sleep(10 * time.Millisecond)
				n.Hang()
				release := world.Go(func() error { return k.Release(t.Context()) })
				time.Sleep(10 * time.Millisecond)
				stopped.Store(int64(stop))
				n.RestartEmpty()
				n.StartedAgo(uptime)
				n.Store("job", "rival", time.Minute)
				require.ErrorIs(t, <-release, want, "%s with an uptime of %v", name, uptime)
				require.Equal(t, "rival", n.Value("job"))
			})
		}
	}
}

// The release frees the key, but its reply is lost in a failover that loses nothing, and the next holder is quicker than the repeat.
func TestARepeatedReleaseInAPlannedClusterFailoverIsNoLoss(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		n, key := w.Nodes[0], wire.KeyIn(0)
		k := w.Hold(openSharded(w), key, time.Minute)
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, releaseWithLostReply(t, k, n, func() {
			require.Empty(t, n.Value(key))
			n.Store(key, "next", time.Minute)
			n.SetRunID("successor")
		}))
	})
}
