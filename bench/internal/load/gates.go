package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/config"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
)

const (
	// measuringCalls is the number of answers from which the round trip of a user's node is known.
	measuringCalls = 4

	// chosenKeys is the number of keys whose gates are chosen. More keys spread evenly by themselves.
	chosenKeys = 256

	// gatesUnderFaults is the number of gates that are chosen for a key if nodes will fail: enough for two of five to fail.
	gatesUnderFaults = 3
)

// gates chooses the keys of contending callers. A key's gate keeps its waiting list, and so sets its pace. A hot key keeps its
// gate for good, so the slowest gate is the case to plan for, and a random one would give each run another pace.
type gates struct {
	nodes  *nodeset.Set
	prefix string   // that the lockers add to each key
	tags   []string // one for each shard of the Clusters
	order  []int    // the positions of the unmarked nodes that work, slowest first
	depth  int      // how many gates of a key are chosen: the first, and those that take over if it fails
}

// rankGates finds the slowest gates. It asks the user's nodes, for trialLimit at most. For nodes that bench provides, it goes by
// the flags instead, because chance would decide among those at the same distance.
func rankGates(ctx context.Context, locker *redlock.Locker, v *votes, s settings.Settings) gates {
	g := gates{nodes: seam.LayersOf(locker).Nodes, prefix: v.prefix, tags: v.layout.Tags()}
	areGiven := len(s.Config.Nodes) > 0
	if areGiven {
		ctx, cancel := context.WithTimeout(ctx, trialLimit)
		defer cancel()
		for range measuringCalls {
			_, _ = locker.Inspect(ctx, "redlock-bench:gate") // unlike an acquire, it waits for the nodes beyond a quorum
		}
	}
	stats := locker.Stats().Nodes
	roundTrips := make([]time.Duration, len(stats))
	copy(roundTrips, s.RTTs)
	for i, n := range stats {
		works := roundTrips[i] < cmp.Or(s.Config.NodeTimeout, config.DefaultNodeTimeout)
		if areGiven {
			roundTrips[i] = n.RoundTrip
			works = n.Up && g.nodes.Node(i).Introduced()
		}
		if works && !g.nodes.Node(i).LastGate {
			g.order = append(g.order, i)
		}
	}
	slices.SortStableFunc(g.order, func(a, b int) int { // a delay of -fault may be brief, so it only breaks a tie
		return cmp.Or(cmp.Compare(roundTrips[b], roundTrips[a]), cmp.Compare(s.AddedDelay(b), s.AddedDelay(a)))
	})
	g.depth = min(1, len(g.order))
	if len(s.Faults) > 0 {
		g.depth = min(gatesUnderFaults, len(g.order))
	}
	return g
}

// key returns the nth key of a run. Key 0 has the slowest gate, key 1 the next, and so on around the nodes. In a Cluster, the
// keys go around the shards too.
func (g gates) key(stem string, n int) string {
	if len(g.tags) > 0 {
		stem += ":" + g.tags[n%len(g.tags)]
	}
	for attempt := 0; ; attempt++ {
		key := fmt.Sprintf("%s:%d:%d", stem, n, attempt)
		if n >= chosenKeys || g.beginsAt(key, n) {
			return key
		}
	}
}

// beginsAt reports whether the first gates of a key are the nodes from position first of the order on.
func (g gates) beginsAt(key string, first int) bool {
	var failed []int
	for i := range g.depth {
		gate := g.nodes.GateAmong(g.prefix+key, func(n *nodeset.Node) bool { return !slices.Contains(failed, n.Index) })
		if gate != g.order[(first+i)%len(g.order)] {
			return false
		}
		failed = append(failed, gate)
	}
	return true
}
