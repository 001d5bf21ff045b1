package load

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/redlocktest"
)

// gatesOf returns the first n gates of a key.
func gatesOf(g gates, key string, n int) (order []int) {
	for range n {
		order = append(order, g.nodes.GateAmong(g.prefix+key, func(n *nodeset.Node) bool { return !slices.Contains(order, n.Index) }))
	}
	return order
}

func TestKeysGoAroundTheWorkingNodesFromTheSlowest(t *testing.T) {
	s, err := settings.Parse([]string{"-contend", "-nodes", "a:1"})
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 5)
		for i, delay := range []time.Duration{2, 20, 90, 1, time.Hour / time.Millisecond} {
			nodes[i].Delay(delay * time.Millisecond)
		}
		g := rankGates(t.Context(), nodes.Locker(), newVotes(nil, "app:"), s)
		for n, want := range []int{2, 1, 0, 3, 2, 1} {
			require.Equal(t, []int{want}, gatesOf(g, g.key("stem", n), 1), "key %d", n)
		}
	})
}

func TestUnderFaultsAGateAlwaysHasTheSameSuccessors(t *testing.T) {
	s, err := settings.Parse([]string{"-contend", "-rtt", "1ms,1ms,9ms,9s,1ms", "-fault", "kill:2@1s,delay:4=50ms@0s+1ms"})
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		g := rankGates(t.Context(), redlocktest.Nodes(t, 5).Locker(), newVotes(nil, ""), s)
		for _, stem := range []string{"a", "b", "c"} {
			require.Equal(t, []int{2, 4, 0}, gatesOf(g, g.key(stem, 0), 3))
		}
	})
}

func TestKeysAreFoundWithFewGatesOrNone(t *testing.T) {
	for gates, args := range [][]string{{"-rtt", "9s"}, {"-rtt", "1ms", "-fault", "cut:0@1s"}} {
		s, err := settings.Parse(append(args, "-contend"))
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			g := rankGates(t.Context(), redlocktest.Nodes(t, 1).Locker(), newVotes(nil, ""), s)
			require.Equal(t, gates, g.depth)
			require.NotEqual(t, g.key("stem", 0), g.key("stem", 1))
		})
	}
}

func TestInAClusterKeysGoAroundTheShards(t *testing.T) {
	g := gates{tags: []string{"{a}", "{b}"}}
	for n, tag := range []string{"{a}", "{b}", "{a}"} {
		require.Contains(t, g.key("stem", n), tag)
	}
}
