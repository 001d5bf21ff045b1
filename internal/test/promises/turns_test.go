package promises

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestWaitersTakeTurnsAcrossVersions(t *testing.T) {
	needsRelease(t)
	takeTurns(t, 1)
}

func TestWaitersForPermitsTakeTurnsAcrossVersions(t *testing.T) {
	needsRelease(t)
	takeTurns(t, 2)
}

// The hold is not on permit 0, which a waiter would ask for if it could not read the name in its wake-up.
func TestWaitersForPermitsLearnOfHoldsAcrossVersions(t *testing.T) {
	bothWays(t, func(t *testing.T, first, second version) {
		n := startNodes(t)
		n.peer(t, current, notPolling).do("try", "key")
		n.awaitAll(t, "key")
		n.flags = []string{"-permits=2"}
		waiter, holder := n.peer(t, second, notPolling), n.peer(t, first, notPolling, "-min-hold=3s")
		holder.do("try", "key")
		waiter.send("acquire", "key")
		n.awaitListeners(t, "key", 1)
		n.awaitQuiet(t)
		holder.do("release", "key")
		waiter.wokenGrant()
	})
}

// takeTurns passes a lock from its holder through a list of three waiters that do not poll. The holder and the first
// two waiters have either version, in every combination. The last shows that the second has kept its place.
func takeTurns(t *testing.T, permits int) {
	servers := redistest.SkewableForTest(t, 3)
	n := connect(t, servers)
	if permits > 1 {
		n.flags = []string{fmt.Sprint("-permits=", permits)}
	}
	for mix := range 8 {
		versions := []version{current, current, current, current}
		for i := range 3 {
			if mix>>i&1 == 1 {
				versions[i] = old
			}
		}
		t.Run(fmt.Sprintf("%s releases to %s and %s", versions[0], versions[1], versions[2]), func(t *testing.T) {
			key := fmt.Sprint("key", mix)
			var queue []*peer
			for _, v := range versions {
				queue = append(queue, n.peer(t, v, notPolling))
			}
			queue[0].do("try", key)
			if permits == 2 { // the other permit stays where it is
				n.peer(t, current, notPolling).do("try", key)
				n.awaitAll(t, "{"+key+"}:redlock-permit-1")
			}
			n.awaitAll(t, key)
			for i, p := range queue[1:] {
				p.send("acquire", key)
				n.awaitListeners(t, key, i+1)
			}
			for i, next := range queue[1:] {
				n.awaitQuiet(t)
				setClocks(t, servers, 0.01) // so that a reservation outlasts a busy machine
				queue[i].do("release", key)
				next.wokenGrant()
				setClocks(t, servers, 1)
				queue[i].requireHeld(key)
			}
		})
	}
}

// awaitQuiet waits until no script has run for longer than a reservation lasts. A waiter asks the gate once more when
// it has subscribed, and when the reservation before its own ends. Such an attempt could get the key without a
// wake-up.
func (n nodes) awaitQuiet(t *testing.T) {
	var last string
	require.Eventually(t, func() bool {
		before := last
		last = ""
		for _, node := range n.clients {
			last += node.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_evalsha")
		}
		return last != "" && last == before
	}, patience, 300*time.Millisecond)
}

func setClocks(t *testing.T, servers []*redistest.Server, rate float64) {
	for _, s := range servers {
		require.NoError(t, s.SetClock(0, rate))
	}
}
