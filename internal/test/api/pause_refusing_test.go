package api

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about nodes that refuse locks around a pause. The guard sends no acquire to a young node, so none can show
// that it takes locks again.

func openGuarded(w *world.World) *redlock.Locker {
	return w.Open(redlock.WithRestartGuard(redlock.GuardAuto), unlogged)
}

func restartWithRoom(f *world.Node) {
	f.Fail(nil)
	f.RestartEmpty()
}

// fillFirst makes the first n nodes refuse locks as full servers do, and returns when l counts them as refusing.
func fillFirst(t *testing.T, w *world.World, l *redlock.Locker, n int) {
	t.Helper()
	onFirst(n, fill)(w)
	for i := range 3 {
		_, _ = l.TryAcquire(t.Context(), fmt.Sprint("refused ", i), time.Second)
		time.Sleep(10 * time.Millisecond)
	}
	requireRefusing(t, l, n)
}

func requireRefusing(t *testing.T, l *redlock.Locker, n int) {
	t.Helper()
	for _, node := range l.Stats().Nodes[:n] {
		require.ErrorContains(t, node.Err, "OOM")
	}
}

func TestARestartEndsTheRefusalOfAFullServer(t *testing.T) {
	for engine, open := range bothEngines {
		for _, c := range []struct{ nodes, restarted int }{{1, 1}, {3, 2}} {
			t.Run(fmt.Sprintf("%s, %d of %d", engine, c.restarted, c.nodes), func(t *testing.T) {
				world.Run(t, c.nodes, func(t *testing.T, w *world.World) {
					l := open(w, redlock.WithRestartGuard(redlock.GuardAuto), unlogged)
					fillFirst(t, w, l, c.restarted)
					onFirst(c.restarted, restartWithRoom)(w)
					time.Sleep(time.Second)
					_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
					require.ErrorContains(t, err, "no quorum for another ")
					require.ErrorContains(t, err, "ends by itself")
					time.Sleep(10 * time.Millisecond) // behind a wrapper, only that call has found the restart
					require.NoError(t, l.Ping(t.Context()))
				})
			})
		}
	}
}

func TestARefusalEndsSoonAfterTheRestartedServerHasLoadedItsData(t *testing.T) {
	for engine, open := range bothEngines {
		t.Run(engine, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := open(w, redlock.WithRestartGuard(redlock.GuardAuto), unlogged)
				fillFirst(t, w, l, 1)
				w.Nodes[0].Fail(nil)
				ready := restartLoading(w.Nodes[0], 2*time.Second, loadedSnapshot)
				time.Sleep(time.Second)
				_ = l.Ping(t.Context()) // behind a wrapper, only a call finds the restart
				time.Sleep(time.Until(ready) + 1500*time.Millisecond)
				require.NoError(t, l.Stats().Nodes[0].Err)
			})
		})
	}
}

func TestAServerThatIsStillFullAfterItsRestartNeverCountsAsHealthy(t *testing.T) {
	for engine, open := range bothEngines {
		t.Run(engine, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l := open(w, redlock.WithRestartGuard(redlock.GuardAuto), unlogged)
				fillFirst(t, w, l, 1)
				w.Nodes[0].Restart()
				for range 15 {
					time.Sleep(time.Second)
					require.ErrorContains(t, l.Ping(t.Context()), "OOM")
				}
				_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
				require.ErrorContains(t, err, "OOM")
			})
		})
	}
}

func TestAJobFindsTheHoldOnAnOldNodeIfTheRestartedOnesHaveRefusedLocks(t *testing.T) {
	for name, restartTwo := range map[string]func(*testing.T, *world.World, *redlock.Locker){
		"before the restart": func(t *testing.T, w *world.World, l *redlock.Locker) {
			fillFirst(t, w, l, 2)
			onFirst(2, restartWithRoom)(w)
			time.Sleep(time.Second / 2)
		},
		"for a moment after it": func(t *testing.T, w *world.World, l *redlock.Locker) {
			var held []*redlock.Lock
			for i := range 4 {
				held = append(held, w.Hold(l, fmt.Sprint("held ", i), pauseTTL))
			}
			onFirst(2, fill)(w)
			onFirst(2, (*world.Node).RestartEmpty)(w)
			time.Sleep(time.Second / 2)
			for _, k := range held {
				_ = k.Release(t.Context()) // so no restore shows that the nodes have room again
			}
			w.Each(func(f *world.Node) { f.Fail(nil) })
			requireRefusing(t, l, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				const ttl = 3 * time.Second // the pause ends before the job's retries do
				job, first, l := redlock.Scheduled(time.Hour, 0), openGuarded(w), openGuarded(w)
				require.NoError(t, w.Hold(first, "job", ttl, job).Release(t.Context()))
				require.NoError(t, first.Close())
				restartTwo(t, w, l)
				_, err := l.TryAcquire(t.Context(), "job", ttl, job)
				require.ErrorIs(t, err, redlock.ErrHeld)
			})
		})
	}
}

func TestNoFirstCallWaitsForAYoungNodeThatRefusesLocks(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.Nodes[0].StartedAgo(5 * time.Second) // old enough for the short TTL that it refuses
		l := openGuarded(w)
		fillFirst(t, w, l, 1)
		begin := time.Now()
		_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
		requireTook(t, 0, begin)
		require.ErrorContains(t, err, "and it has refused the latest locks: OOM")
		require.NotContains(t, err.Error(), "GuardOff")
	})
}

func TestAnOldNodeThatRefusesLocksDoesNotShortenThePause(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := openGuarded(w)
		fillFirst(t, w, l, 1)
		w.Nodes[1].RestartEmpty()
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", pauseTTL)
		require.ErrorContains(t, err, "no quorum for another ")
	})
}
