package node

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// censusOf returns a cluster of two primaries with these names. Each has the run_id that the map gives for its name,
// and the others are down.
func censusOf(former *cluster, low, high string, runIDs map[string]string) *cluster {
	c := newCluster([]redis.ClusterSlot{
		{End: 99, Nodes: []redis.ClusterNode{{Addr: low}}},
		{Start: 100, End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: high}}},
	}, former)
	for i := range c.primaries {
		p := &c.primaries[i]
		p.err = p.describe("run_id:" + runIDs[p.name])
	}
	return c
}

func TestAFailoverChangesTheRunOfAClusterOnlyWhenTheSuccessorAnswers(t *testing.T) {
	runOf := func(c *cluster) string { return wire.RunOf(c.identity(true).server.Text) }
	healthy := censusOf(nil, "a", "b", map[string]string{"a": "1", "b": "2"})
	crashed := censusOf(healthy, "a", "b", map[string]string{"a": "1"})
	listed := censusOf(crashed, "a", "c", map[string]string{"a": "1"})
	reached := censusOf(listed, "a", "c", map[string]string{"a": "1", "c": "3"})
	require.Equal(t, []string{"a=1,b=2", "a=1,b=2", "a=1,b=2", "a=1,c=3"},
		[]string{runOf(healthy), runOf(crashed), runOf(listed), runOf(reached)})
	require.NoError(t, listed.outageOf(wire.KeyIn(99)))
	require.ErrorContains(t, listed.outageOf(wire.KeyIn(100)), "the primary of slot 100")
}
