package redlock

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/wire"
)

const randomPart = "AAAAAAAAAAAAAAAAAAAA_-" // as long as newToken's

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
		want     State // without Key and Nodes
	}{
		"one node holds it":          {[]wire.Reading{held(ours, 5, 3)}, State{Held: true, Token: ours, Owner: "me", TTL: 5, Fence: 3}},
		"one node does not":          {[]wire.Reading{free}, State{}},
		"half is no quorum":          {[]wire.Reading{held(ours, 5, 3), free}, State{}},
		"two of three":               {[]wire.Reading{held(ours, 5, 3), free, held(ours, 7, 2)}, State{Held: true, Token: ours, Owner: "me", TTL: 5, Fence: 2}},
		"all three: the second life": {[]wire.Reading{held(ours, 5, 1), held(ours, 9, 3), held(ours, 7, 2)}, State{Held: true, Token: ours, Owner: "me", TTL: 7, Fence: 2}},
		"lives and fences of different nodes": {
			[]wire.Reading{held(ours, 1, 3), held(ours, 2, 1), held(ours, 3, 2)}, State{Held: true, Token: ours, Owner: "me", TTL: 2, Fence: 2},
		},
		"no expiry is the longest life": {[]wire.Reading{held("x", -1, 0), held("x", 4, 0), held("x", 6, 0)}, State{Held: true, Token: "x", TTL: 6}},
		"a quorum without an expiry":    {[]wire.Reading{held("x", -1, 0), held("x", 4, 0), held("x", -1, 0)}, State{Held: true, Token: "x", TTL: -1}},
		"a life of less than 1 ms":      {[]wire.Reading{held("x", 0, 0), held("x", 0, 0), free}, State{Held: true, Token: "x"}},
		"an empty value is a token too": {[]wire.Reading{held("", 4, 0), held("", 6, 0), free}, State{Held: true, TTL: 4}},
		"missing is no common token":    {[]wire.Reading{free, free, held("x", 4, 0)}, State{}},
		"fences that are missing are 0": {[]wire.Reading{held(ours, 5, 8), held(ours, 5, 0), free}, State{Held: true, Token: ours, Owner: "me", TTL: 5}},
		"the fence of another token is not the holder's": {
			[]wire.Reading{held("a", 5, 1), held("b", 5, 9), held("a", 5, 1)}, State{Held: true, Token: "a", TTL: 5, Fence: 1},
		},
		"split votes":                            {[]wire.Reading{held("a", 5, 1), held("b", 5, 1), held("c", 5, 1)}, State{}},
		"a minority that agrees":                 {[]wire.Reading{held("a", 5, 1), held("a", 5, 1), free, list, silent}, State{}},
		"those who are silent lower no quorum":   {[]wire.Reading{held("a", 5, 1), held("a", 5, 1), silent, silent, silent}, State{}},
		"a quorum in spite of the others":        {[]wire.Reading{held("a", 5, 1), silent, held("a", 6, 1), list, held("a", 7, 1)}, State{Held: true, Token: "a", TTL: 5, Fence: 1}},
		"a list has no token, even if all do":    {[]wire.Reading{list, list, list}, State{}},
		"four nodes need three":                  {[]wire.Reading{held("a", 5, 1), held("a", 6, 1), held("b", 5, 1), held("b", 5, 1)}, State{}},
		"whoever is silent about all is unknown": {[]wire.Reading{silent, silent, silent}, State{}},
	} {
		t.Run(name, func(t *testing.T) {
			got := stateOf("orders", majority(len(c.readings)), c.readings)
			require.Len(t, got.Nodes, len(c.readings))
			for i, r := range c.readings {
				require.Equal(t, NodeState{Token: r.Token, TTL: r.Left, Err: r.Err}, got.Nodes[i])
			}
			got.Nodes, c.want.Key = nil, "orders"
			require.Equal(t, &c.want, got)
		})
	}
}

func TestTheOwnerIsReadFromTokensOfThisLibraryAlone(t *testing.T) {
	require.Equal(t, "host:1", ownerOf(newToken("host:1")))
	for token, owner := range map[string]string{
		"me/" + randomPart:           "me",
		"a/b/" + randomPart:          "a/b",
		"a\nb\xff/" + randomPart:     "a\nb\xff",
		"/" + randomPart:             "",
		"":                           "",
		"me":                         "",
		"me/":                        "",
		randomPart:                   "",
		"me/" + randomPart[1:]:       "",
		"me/x" + randomPart:          "",
		"me/" + randomPart + "\n":    "",
		"me/" + randomPart[1:] + "=": "",
		"me/" + randomPart[1:] + "+": "",
		"me/" + randomPart[2:] + "é": "",
		"0kY3hXJ0vJ1dL8yq7lZbCw==":   "", // redsync
		"a/Y3hXJ0vJ1dL8yq7lZbCw==":   "",
		"9b2d6ed1bd9a2e4b1f9c4c4d0f4c0f9c8a7b6c5d":  "", // node-redlock
		"HOST:2f1f7f2c-6a3c-4a0e-8b8a-4d7b8a3c2e11": "", // StackExchange.Redis
	} {
		require.Equal(t, owner, ownerOf(token), "%q", token)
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
func naiveState(key string, quorum int, readings []wire.Reading) *State {
	s := &State{Key: key}
	for _, r := range readings {
		s.Nodes = append(s.Nodes, NodeState{Token: r.Token, TTL: r.Left, Err: r.Err})
	}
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
		quorum := majority(len(readings))
		before := fmt.Sprint(readings)
		require.Equal(t, naiveState("orders", quorum, readings), stateOf("orders", quorum, readings))
		require.Equal(t, before, fmt.Sprint(readings), "it only looks at them")
	})
}

func TestAnswersThatComeTooLateNeverUnmakeAHolder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		readings := rapid.SliceOfN(anyReading(), 1, 7).Draw(t, "readings")
		quorum := majority(len(readings))
		first := stateOf("orders", quorum, readings)
		for i, r := range readings {
			if !r.Answered {
				readings[i] = anyReading().Draw(t, "late")
			}
		}
		if first.Held {
			then := stateOf("orders", quorum, readings)
			require.True(t, then.Held)
			require.Equal(t, first.Token, then.Token)
			require.GreaterOrEqual(t, uint64(then.TTL), uint64(first.TTL))
			require.GreaterOrEqual(t, then.Fence, first.Fence)
		}
	})
}
