package cluster

import (
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// topologyOf returns a topology of two primaries with these names. Each has the run_id that the map gives for its
// name, and the others are down.
func topologyOf(former *topology, low, high string, runIDs map[string]string) *topology {
	t := newTopology([]redis.ClusterSlot{
		{End: 99, Nodes: []redis.ClusterNode{{Addr: low}}},
		{Start: 100, End: wire.Slots - 1, Nodes: []redis.ClusterNode{{Addr: high}}},
	}, former)
	for i := range t.primaries {
		p := &t.primaries[i]
		p.err = p.describe("run_id:" + runIDs[p.name])
	}
	return t
}

func TestAFailoverChangesTheRunOfAClusterOnlyWhenTheSuccessorAnswers(t *testing.T) {
	runOf := func(t *topology) string { return t.identity(nil).RunID }
	healthy := topologyOf(nil, "a", "b", map[string]string{"a": "1", "b": "2"})
	crashed := topologyOf(healthy, "a", "b", map[string]string{"a": "1"})
	listed := topologyOf(crashed, "a", "c", map[string]string{"a": "1"})
	reached := topologyOf(listed, "a", "c", map[string]string{"a": "1", "c": "3"})
	require.Equal(t, []string{"a=1,b=2", "a=1,b=2", "a=1,b=2", "a=1,c=3"},
		[]string{runOf(healthy), runOf(crashed), runOf(listed), runOf(reached)})
	require.NoError(t, listed.outageOf(wire.KeyIn(99)))
	require.ErrorContains(t, listed.outageOf(wire.KeyIn(100)), "the primary of slot 100")
}
