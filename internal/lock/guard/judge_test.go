package guard

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/transport/eviction"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestTheZeroStandingIsNoVote(t *testing.T) {
	var s Standing
	require.Error(t, s.Err())
	require.True(t, s.IsBarred())
	require.False(t, s.IsWithheld())
}

func TestTheReasonThatLastsLongestCountsAndJudgingAllocatesNothing(t *testing.T) {
	now, r := after(time.Hour), Request{TTL: time.Minute, Key: "orders"}
	meet := func(id wire.Identity) func(*Guard) { return func(g *Guard) { g.Met(1, id, now, now) } }
	twin := func(g *Guard) { g.Met(0, young("a"), now, now) }
	deny := func(g *Guard) { g.SetDenial(1, errors.New("denied")) }
	turnOff := func(g *Guard) { g.Off = true }
	fill := func(g *Guard) {
		g.Memory(1).Saw(now, eviction.Server{Info: "used_memory:1000\nmaxmemory:1000\nmaxmemory_policy:allkeys-random\n"})
	}
	loading, promoted := young("a"), old("a")
	loading.Loading, promoted.Promoted = true, now
	type steps []func(*Guard)
	for name, c := range map[string]struct {
		steps steps
		want  Reason
	}{
		"a second name of a young, full server": {steps{twin, meet(young("a")), fill}, Duplicate},
		"a second name without the guard":       {steps{turnOff, twin, meet(young("a"))}, Duplicate},
		"unidentified and full":                 {steps{deny, fill}, Unidentified},
		"full and silent":                       {steps{meet(young("a")), meet(wire.Identity{}), fill}, Evicting},
		"silent and loading":                    {steps{meet(loading), meet(wire.Identity{})}, Silent},
		"loading and young":                     {steps{meet(loading)}, Loading},
		"young":                                 {steps{meet(young("a"))}, Young},
		"old, but just promoted":                {steps{meet(promoted)}, Settling},
		"old":                                   {steps{meet(old("a"))}, Votes},
		"denied after it was identified":        {steps{meet(old("a")), deny}, Votes},
		"not met yet":                           {nil, Votes},
		"young and full without the guard":      {steps{turnOff, meet(young("a")), fill}, Votes},
	} {
		g := newGuard(2, now)
		for _, step := range c.steps {
			step(g)
		}
		s := g.Judge(1, r, now)
		require.Equal(t, c.want, s.Reason, name)
		require.Equal(t, c.want == Votes, s.Err() == nil, name)
		_, isWithheld := errors.AsType[WithheldError](s.Err())
		require.Equal(t, s.IsWithheld(), isWithheld, name)
		if c.want != Duplicate {
			require.Zero(t, testing.AllocsPerRun(10, func() { g.Judge(1, r, now) }), name)
		}
	}
}
