package api

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// Cloud platforms freeze a function between requests. What its Locker knew about a node before says nothing after.

// frozenFor is long enough for nodes that restarted meanwhile to vote again.
const frozenFor = time.Hour

// freezeDuringOutage takes the nodes down, and freezes the process once l has noticed that. The clock moves on, and the
// timers do not.
func freezeDuringOutage(t *testing.T, l *redlock.Locker, machine *world.Machine, nodes []*world.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Stop()
	}
	time.Sleep(5 * time.Second) // the dials are far apart by then
	synctest.Wait()
	_, err := l.TryAcquire(t.Context(), "before", time.Minute)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	machine.SetSlept(frozenFor)
}

func TestFirstCallAfterAFreezeReachesNodesThatCameBackMeanwhile(t *testing.T) {
	for name, opts := range map[string][]redlock.AcquireOption{
		"plain": nil, "permit": {redlock.Permits(3)}, "reader": {redlock.Shared()},
	} {
		for _, down := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s, %d nodes", name, down), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					var machine world.Machine
					l := w.OpenWithClock(machine.Now)
					freezeDuringOutage(t, l, &machine, w.Nodes[:down])
					for _, n := range w.Nodes[:down] {
						n.StartEmpty()
						n.StartedAgo(frozenFor / 2)
					}
					_, err := l.TryAcquire(t.Context(), "after", time.Minute, opts...)
					require.NoError(t, err)
				})
			})
		}
	}
}

func TestFirstCallAfterAFreezeCountsNoVoteOfNodesThatHaveJustRestarted(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.OpenWithClock(machine.Now)
		freezeDuringOutage(t, l, &machine, w.Nodes[:2])
		for _, n := range w.Nodes[:2] {
			n.StartEmpty()
		}
		_, err := l.TryAcquire(t.Context(), "after", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "may have forgotten keys")
	})
}

func TestOnlyTheFirstCallAfterAFreezeWaitsForNodesThatAreStillDown(t *testing.T) {
	for name, hangs := range map[string]bool{"refusing": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				var machine world.Machine
				l := w.OpenWithClock(machine.Now)
				freezeDuringOutage(t, l, &machine, w.Nodes[:2])
				limit := world.HandoverTime
				if hangs {
					limit += world.DefaultNodeTimeout + 10*time.Millisecond // a freeze shows only at the next beat of the pulse
					for _, n := range w.Nodes[:2] {
						n.Start()
						n.Hang()
					}
				}
				for range 100 {
					begin := time.Now()
					_, err := l.TryAcquire(t.Context(), "after", time.Minute)
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.LessOrEqual(t, time.Since(begin), limit)
					limit = world.HandoverTime
					time.Sleep(300 * time.Millisecond)
				}
			})
		})
	}
}

func TestInspectAsksAgainIfItsConnectionBrokeDuringAFreeze(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l, node := w.OpenWithClock(machine.Now), w.Nodes[0]
		k := w.Hold(l, "orders", 2*frozenFor)
		node.Hang()
		time.AfterFunc(5*time.Millisecond, func() {
			machine.SetSlept(frozenFor)
			node.Cut()
			node.Resume()
		})
		state, err := l.Inspect(t.Context(), "orders")
		require.NoError(t, err)
		require.NoError(t, state.Nodes[0].Err)
		require.Equal(t, k.Token(), state.Token)
	})
}

// The process stands still from 25 ms on, for longer than a census waits. Its timers are due when it runs again, before
// it has read the reply of the second primary.
func TestFreezeDuringACensusBlamesNoPrimary(t *testing.T) {
	const stall = 600 * time.Millisecond
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		var machine world.Machine
		time.AfterFunc(25*time.Millisecond, func() { machine.SetSlept(stall) })
		time.AfterFunc(36*time.Millisecond, func() { machine.SetSlept(0) }) // the pulse has lost that time for good
		w.Nodes[1].Hang()
		time.AfterFunc(stall, w.Nodes[1].Resume)
		l := openSharded(w, world.WithClocks(machine.Now, time.Now))
		_, err := l.TryAcquire(t.Context(), wire.KeyIn(wire.Slots-1), time.Minute)
		require.NoError(t, err)
	})
}
