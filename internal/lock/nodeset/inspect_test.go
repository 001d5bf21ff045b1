package nodeset_test

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

const randomPart = "AAAAAAAAAAAAAAAAAAAA_-" // as long as that of wire.NewToken

// state is the part of a redlock.State that describes the holder.
type state struct {
	Held         bool
	Token, Owner string
	TTL          time.Duration
	Fence        int64
}

func stateOf(readings []wire.Reading) state {
	r := nodeset.Readings{ByNode: readings}.OnQuorum(len(readings)/2 + 1)
	return state{Held: r.Holds, Token: r.Token, Owner: wire.OwnerOf(r.Token), TTL: r.Left, Fence: r.Fence}
}

func held(token string, left time.Duration, fence int64) wire.Reading {
	return wire.Reading{Answered: true, Holds: true, Token: token, Left: left, Fence: fence}
}

func TestAStateIsWhatAQuorumOfTheConfiguredNodesTells(t *testing.T) {
	ours := "me/" + randomPart
	silent := wire.Reading{Err: errors.New("no answer within 200ms")}
	free := wire.Reading{Answered: true}
	list := wire.Reading{Answered: true, Left: time.Hour, Err: errors.New("holds a list, not a lock")}
	for name, c := range map[string]struct {
		readings []wire.Reading
		want     state
	}{
		"one node holds it":          {[]wire.Reading{held(ours, 5, 3)}, state{Held: true, Token: ours, Owner: "me", TTL: 5, Fence: 3}},
		"one node does not":          {[]wire.Reading{free}, state{}},
		"half is no quorum":          {[]wire.Reading{held(ours, 5, 3), free}, state{}},
		"two of three":               {[]wire.Reading{held(ours, 5, 3), free, held(ours, 7, 2)}, state{Held: true, Token: ours, Owner: "me", TTL: 5, Fence: 2}},
		"all three: the second life": {[]wire.Reading{held(ours, 5, 1), held(ours, 9, 3), held(ours, 7, 2)}, state{Held: true, Token: ours, Owner: "me", TTL: 7, Fence: 2}},
		"lives and fences of different nodes": {
			[]wire.Reading{held(ours, 1, 3), held(ours, 2, 1), held(ours, 3, 2)}, state{Held: true, Token: ours, Owner: "me", TTL: 2, Fence: 2},
		},
		"no expiry is the longest life": {[]wire.Reading{held("x", -1, 0), held("x", 4, 0), held("x", 6, 0)}, state{Held: true, Token: "x", TTL: 6}},
		"a quorum without an expiry":    {[]wire.Reading{held("x", -1, 0), held("x", 4, 0), held("x", -1, 0)}, state{Held: true, Token: "x", TTL: -1}},
		"a life of less than 1 ms":      {[]wire.Reading{held("x", 0, 0), held("x", 0, 0), free}, state{Held: true, Token: "x"}},
		"an empty value is a token too": {[]wire.Reading{held("", 4, 0), held("", 6, 0), free}, state{Held: true, TTL: 4}},
		"missing is no common token":    {[]wire.Reading{free, free, held("x", 4, 0)}, state{}},
		"fences that are missing are 0": {[]wire.Reading{held(ours, 5, 8), held(ours, 5, 0), free}, state{Held: true, Token: ours, Owner: "me", TTL: 5}},
		"the fence of another token is not the holder's": {
			[]wire.Reading{held("a", 5, 1), held("b", 5, 9), held("a", 5, 1)}, state{Held: true, Token: "a", TTL: 5, Fence: 1},
		},
		"split votes":                            {[]wire.Reading{held("a", 5, 1), held("b", 5, 1), held("c", 5, 1)}, state{}},
		"a minority that agrees":                 {[]wire.Reading{held("a", 5, 1), held("a", 5, 1), free, list, silent}, state{}},
		"those who are silent lower no quorum":   {[]wire.Reading{held("a", 5, 1), held("a", 5, 1), silent, silent, silent}, state{}},
		"a quorum in spite of the others":        {[]wire.Reading{held("a", 5, 1), silent, held("a", 6, 1), list, held("a", 7, 1)}, state{Held: true, Token: "a", TTL: 5, Fence: 1}},
		"a list has no token, even if all do":    {[]wire.Reading{list, list, list}, state{}},
		"four nodes need three":                  {[]wire.Reading{held("a", 5, 1), held("a", 6, 1), held("b", 5, 1), held("b", 5, 1)}, state{}},
		"whoever is silent about all is unknown": {[]wire.Reading{silent, silent, silent}, state{}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, c.want, stateOf(c.readings))
		})
	}
}

// anyReading draws from few values, so that nodes agree now and then.
func anyReading() *rapid.Generator[wire.Reading] {
	return rapid.Custom(func(t *rapid.T) wire.Reading {
		left := time.Duration(rapid.SampledFrom([]int64{-1, 0, 1, 2, 5, 9, math.MaxInt64}).Draw(t, "left"))
		switch rapid.IntRange(0, 7).Draw(t, "kind") {
		case 0:
			return wire.Reading{Err: errors.New("silent")}
		case 1:
			return wire.Reading{Answered: true}
		case 2:
			return wire.Reading{Answered: true, Left: left, Err: errors.New("holds a list, not a lock")}
		}
		token := rapid.SampledFrom([]string{"a", "a", "a", "", "me/" + randomPart}).Draw(t, "token")
		return held(token, left, rapid.Int64Range(0, 4).Draw(t, "fence"))
	})
}

// naiveState takes each node's word as a claim about a quorum and counts who supports it.
func naiveState(readings []wire.Reading) (s state) {
	quorum := len(readings)/2 + 1
	endless := func(d time.Duration) bool { return d < 0 }
	for _, claim := range readings {
		same, outlive, reach := 0, 0, 0
		for _, r := range readings {
			if !claim.Holds || !r.Holds || r.Token != claim.Token {
				continue
			}
			same++
			if endless(r.Left) || !endless(claim.Left) && r.Left >= claim.Left {
				outlive++
			}
			if r.Fence >= claim.Fence {
				reach++
			}
		}
		if same < quorum {
			continue
		}
		s.Held, s.Token = true, claim.Token
		if owner, random, found := strings.Cut(claim.Token, "/"); found && len(random) == 22 {
			s.Owner = owner
		}
		if outlive >= quorum && !endless(s.TTL) && (endless(claim.Left) || claim.Left > s.TTL) {
			s.TTL = claim.Left
		}
		if reach >= quorum {
			s.Fence = max(s.Fence, claim.Fence)
		}
	}
	return s
}

func TestAStateIsTheSameAsANaiveCount(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		readings := rapid.SliceOfN(anyReading(), 1, 7).Draw(t, "readings")
		before := fmt.Sprint(readings)
		require.Equal(t, naiveState(readings), stateOf(readings))
		require.Equal(t, before, fmt.Sprint(readings), "it only looks at them")
	})
}

func TestAnswersThatComeTooLateNeverUnmakeAHolder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		readings := rapid.SliceOfN(anyReading(), 1, 7).Draw(t, "readings")
		first := stateOf(readings)
		for i, r := range readings {
			if !r.Answered {
				readings[i] = anyReading().Draw(t, "late")
			}
		}
		if first.Held {
			then := stateOf(readings)
			require.True(t, then.Held)
			require.Equal(t, first.Token, then.Token)
			require.GreaterOrEqual(t, uint64(then.TTL), uint64(first.TTL))
			require.GreaterOrEqual(t, then.Fence, first.Fence)
		}
	})
}
