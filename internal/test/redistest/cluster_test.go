package redistest

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClusterFailsOverToAReplicaThatHasJustRestarted(t *testing.T) {
	t.Parallel()
	cluster := ReplicatedClusterForTest(t)
	for i := range Primaries {
		replica := cluster.shards[i].replica
		cluster.RestartReplica(i)
		cluster.FailOver(i)
		require.Equal(t, "master", replica.replication()["role"])
	}
}
