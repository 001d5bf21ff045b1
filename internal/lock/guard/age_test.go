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
