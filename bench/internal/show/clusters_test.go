package show

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

// sharded has one Cluster, whose primaries a, b, c and so on have these round trips and a key each. Its URL names a.
func sharded(millis ...float64) *result.Result {
	r := away(millis...)
	for i := range r.Nodes {
		r.Nodes[i].Keys = 1
	}
	cluster := r.Nodes[0]
	cluster.Kind, cluster.Primaries = result.Cluster, r.Nodes
	r.Nodes, r.Quorum = []result.Node{cluster}, 1
	return r
}

func TestEachPrimaryHasARow(t *testing.T) {
	r := sharded(1, 20, 2)
	r.Nodes[0].Primaries[2].Keys = 0
	require.Regexp(t, `^b +2,000 +20\.0 ms `, lineWith(t, rendered(t, r), "b  "))
	require.Contains(t, reported(t, r), `scope="row">b</th>`)
	for _, text := range []string{words(rendered(t, r)), words(reported(t, r))} {
		require.Contains(t, text, "the Cluster at a had 3 primaries: a, b, c. No key of this run is on c.")
		require.Contains(t, text, "b answers in 20.0 ms, 10 × the next: every lock on its keys waits for it")
	}
	require.Empty(t, adviseSlow(sharded(1, 1, 1)))
}

func TestOnlyThePrimaryThatStalledIsBlamed(t *testing.T) {
	r := sharded(1, 1, 1)
	r.Nodes[0].LongestUs, r.Nodes[0].Primaries[2].LongestUs = 1e6, 1e6
	require.Equal(t, "c gave no answer for up to 1.00 s", advised(r, "stalls"))
	require.Contains(t, advised(r, "node timeout"), "longest stall (c, 1.00 s)")
	r.Nodes[0].Primaries = nil
	require.Equal(t, "the Cluster at a gave no answer for up to 1.00 s", advised(r, "stalls"))
}

func TestAShardThatRefusesLocksDoesNotMakeItsClusterUnusable(t *testing.T) {
	r := sharded(1, 1, 1)
	r.Nodes[0].Refuses, r.Nodes[0].Primaries[1].Refuses = "OOM", "OOM"
	require.Contains(t, advised(r, "unusable shards"), "WARNING at the end of the run, the shard of b could not serve locks")
	require.Contains(t, advised(r, "fault tolerance"), "no node may fail. A Cluster counts as one node")
}

func TestAClusterThatRefusesLocksIsNamedItselfIfNoPrimaryShowsWhy(t *testing.T) {
	r := sharded(1, 1, 1)
	r.Nodes[0].Refuses, r.Nodes[0].Primaries[2].Failures = "timed out", 1
	require.Contains(t, words(rendered(t, r)), "the Cluster at a could not serve locks: timed out")
	require.Contains(t, advised(r, "fault tolerance"), "so no quorum is left")
	require.Empty(t, adviseShards(r))
}

func TestVotesThatAFailoverCostsAreThoseOfTheShard(t *testing.T) {
	r := sharded(1, 1, 1)
	r.Nodes[0].Primaries[1].Withheld = &result.Withheld{Attempts: 5, Reason: "failed over", AtEnd: true}
	require.Contains(t, words(rendered(t, r)), "the shard of b had no vote in 5 attempts: failed over")
}

func TestAShardIsUsableOnceItsReplicaHasTheVote(t *testing.T) {
	r := sharded(1, 1, 1)
	crashed := &r.Nodes[0].Primaries[1]
	crashed.Timeline = []result.Pinged{{Failed: 5}}
	require.NotEmpty(t, adviseShards(r))
	crashed.ShardAnswers, crashed.Withheld = true, &result.Withheld{AtEnd: true}
	require.NotEmpty(t, adviseShards(r))
	crashed.Withheld.AtEnd = false
	require.Empty(t, adviseShards(r))
}

func TestTheFloorOfAClusterFollowsItsKeys(t *testing.T) {
	r, acquired := sharded(20, 1, 2), result.Latencies{Count: 99, P50: 30e3}
	require.Equal(t, "c", result.FloorOf(r.Nodes, 1, acquired).Node)
	r.Nodes[0].Primaries[0].Keys = 3
	require.Equal(t, "a", result.FloorOf(r.Nodes, 1, acquired).Node)
}

func TestTheTTLOfAClusterOutlastsAFailover(t *testing.T) {
	r := sharded(1, 1, 1)
	require.Regexp(t, "^at least 45 s in a Cluster", advised(r, "ttl"))
	r.Inputs.TTLMs = 500
	require.Contains(t, advised(r, "ttl"), "these nodes need 45 s")
}
