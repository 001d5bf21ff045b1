package api

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestEveryKeyOfALockIsRestored(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		w.HoldAll(w.Open(), []string{"invoices", "orders"}, time.Minute)
		w.Nodes[0].RestartEmpty()
		time.Sleep(3 * time.Second)
		requireRefused(t, w.Open(guardBrief))
	})
}

// A node that refuses restores gets only a few of them every 100 ms. At that pace, rivals would get the remaining keys.
func TestAllKeysAreRestoredSoonAfterANodeStopsRefusingThem(t *testing.T) {
	const keys = 30
	for _, areHolds := range []bool{false, true} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			n, locks := w.Nodes[0], holdJobs(w, w.Open(), keys, redlock.MinHold(time.Minute))
			if areHolds {
				releaseTogether(t, locks)
			}
			refuseJobs(n)
			n.RestartEmpty()
			time.Sleep(200 * time.Millisecond)
			n.Fail(nil)
			time.Sleep(110 * time.Millisecond)
			require.Len(t, n.Server().Keys(), keys, "holds: %v", areHolds)
		})
	}
}

func TestARestoreDoesNotCountAServerWithTwoNamesTwice(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		dialLater := func(ctx context.Context, network, addr string) (net.Conn, error) {
			time.Sleep(10 * time.Millisecond) // the name that is met first has the vote
			return w.Nodes[0].Dial(ctx, network, addr)
		}
		l := w.OpenAt(append(w.Endpoints(), world.Endpoint{Addr: "alias:6379", Dial: dialLater}))
		time.Sleep(time.Second)
		k := w.Hold(l, "orders", time.Minute)
		w.Nodes[0].RestartEmpty()
		time.Sleep(500 * time.Millisecond)
		require.Equal(t, 2, k.Nodes())
	})
}

// Timers do not count the time for which a machine was suspended, so the lock has not been ended yet.
func TestALockThatHasExpiredInASuspensionIsNotRestored(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		machine, n := &world.Machine{}, w.Nodes[0]
		k := w.Hold(w.Open(world.WithClocks(machine.Now, time.Now)), "orders", time.Minute)
		machine.SetSlept(k.Validity())
		n.RestartEmpty()
		n.Record()
		time.Sleep(500 * time.Millisecond)
		require.Empty(t, n.Commands("SET orders"))
	})
}

// No release is owed for a value that the caller has chosen, so a restore that arrived after a stall could lock the key for nobody.
func TestTheRestoreOfAChosenValueIsCutOffAtItsTimeout(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var resets atomic.Int32
		n := w.Nodes[0]
		l := openWrapping(w, func(c net.Conn) net.Conn { return resettable{c, &resets, new(atomic.Bool)} })
		w.Hold(l, "orders", time.Minute, dropin.Value("chosen").(redlock.AcquireOption))
		time.Sleep(time.Millisecond)
		beforeEachSET(n, n.Mute)
		n.RestartEmpty()
		time.Sleep(time.Second)
		require.Positive(t, resets.Load())
	})
}

// The client hides a restart, so the release is the first to find the token gone. No rival can have had the key yet. The run_id
// is the only sign, because other clients have loaded the scripts again. If the server no longer tells it, the release soon gives up.
func TestAReleaseThroughAWrappedClientAsksWhetherARestartExplainsItsMissingKey(t *testing.T) {
	for runID, want := range map[string]error{"restarted": nil, "": redlock.ErrLost} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			n, k := w.Nodes[0], w.Hold(w.OpenHidden(), "job", time.Minute)
			time.Sleep(100 * time.Millisecond)
			n.Server().FlushAll()
			n.SetRunID(runID)
			n.StartedAgo(0)
			begun := time.Now()
			require.ErrorIs(t, k.Release(t.Context()), want)
			require.Less(t, time.Since(begun), 50*time.Millisecond)
		})
	}
}

// Restores would otherwise put the freed key back node by node, and hide that another client may have held it.
func TestALockLearnsAfterOneRestartThatAnyOfItsKeysWasFreed(t *testing.T) {
	keys := []string{"a", "b"}
	for _, freed := range keys {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			k, intact := w.HoldAll(l, keys, time.Minute), w.HoldAll(l, []string{"c", "d"}, time.Minute)
			time.Sleep(time.Second)
			w.Each(func(n *world.Node) { n.Server().Del(freed) })
			w.Nodes[1].Record()
			w.Nodes[0].RestartEmpty()
			time.Sleep(3 * time.Second)
			require.ErrorIs(t, k.Err(), redlock.ErrLost, freed)
			require.NoError(t, intact.Err())
			require.Len(t, w.Nodes[1].Commands(world.InspectScript.SHA+" 1"), 1, "a survey is enough for the intact lock")
		})
	}
}

// A second after the restart, the holder asks whether it still has its keys. If it took silence for a yes, the restart of the next
// node would restore the token on a quorum.
func TestSilentNodesDoNotConfirmALockThatWasFreed(t *testing.T) {
	for _, keys := range [][]string{{"b"}, {"a", "b"}} {
		for _, silent := range [][]int{{0, 1, 2}, {1, 2}, {2}} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				k, intact := w.HoldAll(l, keys, time.Hour), w.HoldAll(l, []string{"c", "d"}, time.Hour)
				time.Sleep(time.Minute)
				w.Each(func(n *world.Node) { n.Server().Del("b") })
				w.Nodes[0].RestartEmpty()
				time.Sleep(990 * time.Millisecond)
				for _, i := range silent {
					w.Nodes[i].Hang()
					time.AfterFunc(250*time.Millisecond, w.Nodes[i].Resume)
				}
				time.Sleep(5 * time.Second)
				require.ErrorIs(t, k.Err(), redlock.ErrLost, "keys %v, silent nodes %v", keys, silent)
				require.NoError(t, intact.Err())
			})
		}
	}
}

// The first node has had the token restored and the second lacks it, so only the third can tell whether the key was freed.
func TestAVerificationThatNeedsADeadNodeSparesTheOthersUntilItIsBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		time.Sleep(time.Minute)
		w.Each(func(n *world.Node) { n.Server().Del("orders") })
		w.Nodes[2].Refuse(fakenode.ErrRefused)
		w.Nodes[2].Cut()
		w.Nodes[0].RestartEmpty()
		time.Sleep(3 * time.Second)
		w.Nodes[1].Record()
		time.Sleep(30 * time.Second)
		require.InDelta(t, 3, len(w.Nodes[1].Commands("EVALSHA")), 1)
		require.NoError(t, k.Err())

		w.Nodes[2].Refuse(nil)
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// The fifth node is dead, but the fourth is only slow, and its answer settles the matter before the next restart hides it.
func TestAVerificationAsksASlowNodeAgainWhileAnotherIsDead(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		time.Sleep(time.Minute)
		w.Each(func(n *world.Node) { n.Server().Del("orders") })
		w.Nodes[4].Refuse(fakenode.ErrRefused)
		w.Nodes[4].Cut()
		w.Nodes[0].RestartEmpty()
		time.Sleep(990 * time.Millisecond)
		w.Nodes[3].Hang()
		time.AfterFunc(250*time.Millisecond, w.Nodes[3].Resume)
		for _, n := range w.Nodes[1:3] {
			time.Sleep(5 * time.Second)
			n.RestartEmpty()
		}
		time.Sleep(time.Minute)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}
