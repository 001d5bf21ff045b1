package guard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestYoungNodeVotesEarlyOnlyAfterACommonStart(t *testing.T) {
	lease, start, later := Request{TTL: time.Hour}, after(0), after(time.Minute)
	for name, c := range map[string]struct {
		then  func(g *Guard)
		votes bool
	}{
		"a majority is young":      {func(g *Guard) { g.Met(1, young("b"), start, start) }, true},
		"only a minority is known": {func(*Guard) {}, false},
		"strict":                   {func(g *Guard) { g.Strict = true; g.Met(1, young("b"), start, start) }, false},
		"a restart was seen, and a node is missing": {func(g *Guard) {
			g.Met(0, young("a2"), start, start)
			g.Met(1, young("b"), start, start)
		}, false},
		"the missing node turns out to be old": {func(g *Guard) {
			g.Met(1, young("b"), start, start)
			g.Met(2, old("c"), later, later)
		}, false},
	} {
		g := newGuard(3, start)
		g.Met(0, young("a"), start, start)
		c.then(g)
		require.Equal(t, c.votes, g.Withheld(0, lease, later) == nil, name)
	}
}

func TestCallsDoNotWaitForAMissingMinority(t *testing.T) {
	g, now := newGuard(3, after(0)), after(0)
	g.Met(0, young("a"), now, now)
	g.Met(1, young("b"), now, now)
	require.LessOrEqual(t, g.Opens(Request{TTL: time.Hour}, now).Since(now), Grace)
}

func TestTimeToRestoreCountsFromTheEarliestPossibleStart(t *testing.T) {
	for heard, earliest := range map[time.Duration]time.Duration{0: 5 * time.Second, 6 * time.Second: 6 * time.Second} {
		g, now := newGuard(1, after(0)), after(10*time.Second)
		g.Met(0, old("a"), after(0), after(0))
		g.Heard(0, after(heard))
		g.Met(0, Info{RunID: "b", AtLeast: 3 * time.Second, AtMost: 5 * time.Second}, now, now)
		require.Equal(t, after(earliest+Grace), g.Identity(0).RestoreBy)
	}
}

// The server may finish loading while its reply is on the way, and a nearer client counts from then on.
func TestTimeToRestoreCountsFromTheLastQuestionThatFoundTheNodeLoading(t *testing.T) {
	g, sent, received := newGuard(1, after(0)), after(10*time.Second), after(10*time.Second+300*time.Millisecond)
	g.Met(0, old("a"), after(0), after(0))
	g.Met(0, Info{RunID: "b", AtMost: time.Second, Loading: true, Loaded: true}, sent, received)
	g.Met(0, Info{RunID: "b", AtMost: 2 * time.Second, Loaded: true}, after(11*time.Second), after(11*time.Second))
	require.Equal(t, sent.Add(Grace), g.Identity(0).RestoreBy)
	require.Equal(t, sent.Add(Grace), g.Identity(0).Exposed)
}

// In each scenario, a holder may not have restored its key on node 0 yet, so a vote of that node could make a second holder.
func TestNodeGetsNoEarlyVoteWhileAHolderMayStillLackItsKey(t *testing.T) {
	start, later := after(0), after(10*time.Second)
	for name, happens := range map[string]func(g *Guard){
		"with GuardBrief, the node is still loading": func(g *Guard) {
			g.Brief = true
			g.Met(0, Info{RunID: "a", Loading: true, Loaded: true}, start, start)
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
			g.Met(0, Info{RunID: "a2", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
			g.Met(1, Info{RunID: "b", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
			g.Met(2, Info{RunID: "c", AtLeast: 5 * time.Second, AtMost: 6 * time.Second}, later, later)
		},
		"a node starts late in a new deployment that still waits for it": func(g *Guard) {
			g.Met(0, young("a"), start, start)
			g.Met(1, young("b"), start, start)
			g.Met(2, young("c"), later, later)
		},
	} {
		g := newGuard(3, start)
		happens(g)
		require.Error(t, g.Withheld(0, Request{TTL: time.Hour}, after(time.Minute)), name)
	}
}

func TestNewDeploymentKeepsVotingWhenAMissingNodeOfTheSameAgeAnswers(t *testing.T) {
	g, later := newGuard(5, after(0)), after(time.Minute)
	for i, id := range []string{"a", "b", "c"} {
		g.Met(i, young(id), after(0), after(0))
	}
	g.Met(3, Info{RunID: "d", AtLeast: time.Minute, AtMost: time.Minute}, later, later)
	require.NoError(t, g.Withheld(0, Request{TTL: time.Hour}, later))
}

// Calls wait for the vote of node 0, which is young, only if the vote may come within the Grace.
func TestCallsWaitForAYoungNodeOnlyIfItMayVoteSoon(t *testing.T) {
	now, later, r := after(0), after(1950*ms), Request{TTL: time.Hour}
	for name, c := range map[string]struct {
		then  func(g *Guard)
		waits bool
	}{
		"the others have not answered yet": {func(*Guard) {}, true},
		"another node hides its age":       {func(g *Guard) { g.Met(1, Info{}, now, now) }, false},
		"another node has started later": {func(g *Guard) {
			g.Heard(0, later)
			g.Met(1, young("b"), later, later)
		}, false},
		"the guard is off": {func(g *Guard) { g.Off = true }, false},
		"with GuardBrief, it is loading": {func(g *Guard) {
			g.Brief = true
			g.Met(0, Info{RunID: "a2", Loading: true}, now, now)
		}, false},
	} {
		g := newGuard(3, now)
		g.Met(0, young("a"), now, now)
		c.then(g)
		require.Equal(t, c.waits, !g.Opens(r, later).Over(later), name)
	}
}
