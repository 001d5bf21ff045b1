package guard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestTimeToRestoreCountsFromTheEarliestPossibleStart(t *testing.T) {
	for heard, earliest := range map[time.Duration]time.Duration{0: 5 * time.Second, 6 * time.Second: 6 * time.Second} {
		g, now := newGuard(1, after(0)), after(10*time.Second)
		g.Met(0, old("a"), after(0), after(0))
		g.Heard(0, after(heard))
		g.Met(0, wire.Identity{RunID: "b", AtLeast: 3 * time.Second, AtMost: 5 * time.Second}, now, now)
		require.Equal(t, after(earliest+Grace), g.Identity(0).RestoreBy)
	}
}

// The server may finish loading while its reply is on the way, and a nearer client counts from then on.
func TestTimeToRestoreCountsFromTheLastQuestionThatFoundTheNodeLoading(t *testing.T) {
	g, sent, received := newGuard(1, after(0)), after(10*time.Second), after(10*time.Second+300*time.Millisecond)
	g.Met(0, old("a"), after(0), after(0))
	g.Met(0, wire.Identity{RunID: "b", AtMost: time.Second, Loading: true, Loaded: true}, sent, received)
	g.Met(0, wire.Identity{RunID: "b", AtMost: 2 * time.Second, Loaded: true}, after(11*time.Second), after(11*time.Second))
	require.Equal(t, sent.Add(Grace), g.Identity(0).RestoreBy)
	require.Equal(t, sent.Add(Grace), g.Identity(0).Exposed)
}

// In each scenario, a holder may not have restored its key on node 0 yet, so a vote of that node could make a second holder.
func TestNodeGetsNoEarlyVoteWhileAHolderMayStillLackItsKey(t *testing.T) {
	start, later := after(0), after(10*time.Second)
	for name, happens := range map[string]func(g *Guard){
		"with GuardBrief, the node is still loading": func(g *Guard) {
			g.Brief = true
			g.Met(0, wire.Identity{RunID: "a", Loading: true, Loaded: true}, start, start)
		},
		"two nodes restart while the third fails over": func(g *Guard) {
			g.Met(2, old("c"), start, start)
			g.Met(2, old("c2"), after(time.Second), after(time.Second))
			g.Met(0, young("a"), after(time.Second), after(time.Second))
			g.Met(1, young("b"), after(time.Second), after(time.Second))
		},
		"an old server takes over from one that has just answered INFO": func(g *Guard) {
			g.Met(0, old("a"), start, start)
			g.Met(0, old("a"), later, later)
			g.Met(0, wire.Identity{RunID: "a2", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
			g.Met(1, wire.Identity{RunID: "b", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
			g.Met(2, wire.Identity{RunID: "c", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
		},
	} {
		g := newGuard(3, start)
		happens(g)
		require.Error(t, g.Judge(0, Request{TTL: time.Hour}, after(time.Minute)).Err(), name)
	}
}

// Calls wait for the vote of node 0, which is young, only if it comes within the Grace.
func TestOnlyTheBriefGuardHasABriefPause(t *testing.T) {
	now, later, r := after(0), after(1950*ms), Request{TTL: time.Hour}
	for _, c := range []struct{ isBrief, isLoading, waits bool }{
		{},
		{isBrief: true, waits: true},
		{isBrief: true, isLoading: true},
	} {
		g := newGuard(3, now)
		g.Brief = c.isBrief
		g.Met(0, wire.Identity{RunID: "a", Loading: c.isLoading}, now, now)
		require.Equal(t, c.waits, !g.Opens(r, later).Over(later), "%+v", c)
	}
}

func TestANodeHasAnElderUnlessAllOthersAreKnownToBeAsYoung(t *testing.T) {
	for name, c := range map[string]struct {
		other    *wire.Identity
		hasElder bool
	}{
		"old":           {new(old("b")), true},
		"not met":       {nil, true},
		"hides its age": {new(wire.Identity), true},
		"as young":      {new(young("b")), false},
	} {
		g, now := newGuard(2, after(0)), after(0)
		g.Met(0, young("a"), now, now)
		if c.other != nil {
			g.Met(1, *c.other, now, now)
		}
		require.Equal(t, c.hasElder, g.HasElder(0), name)
	}
}
