package redistest

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
)

func TestOnlyTheChosenPrimaryRefusesWritesAndItStillServesReads(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := ClusterForTest(t)
	refusing, key := cluster.shards[0].primary, cluster.KeyOn(0, "key")

	cluster.RefuseWrites(0)
	require.ErrorContains(t, refusing.do("set", key, 1), "NOREPLICAS")
	require.NoError(t, refusing.do("exists", key))
	require.NoError(t, cluster.shards[1].primary.do("set", cluster.KeyOn(1, "key"), 1))

	cluster.AcceptWrites(0)
	require.NoError(t, refusing.do("set", key, 1))
}

func TestPausedPrimaryAnswersAWriteOnlyAfterThePause(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const pause = time.Second
	cluster := ClusterForTest(t)
	key := cluster.KeyOn(0, "key")

	begin := time.Now()
	cluster.PauseWrites(0, pause)
	require.NoError(t, cluster.shards[0].primary.do("set", key, 1))
	require.Greater(t, time.Since(begin), pause/2)
}

func TestFirstPrimaryOfAStaggeredClusterIsTheYoungestButMinutesOld(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := StaggeredClusterForTest(t)
	uptime := func(i int) time.Duration {
		info := cluster.shards[i].primary.client.InfoMap(t.Context(), "server")
		seconds, err := strconv.Atoi(info.Item("Server", "uptime_in_seconds"))
		require.NoError(t, err)
		return time.Duration(seconds) * time.Second
	}

	youngest := uptime(0)
	require.Greater(t, youngest, 6*time.Minute)
	for i := 1; i < Primaries; i++ {
		require.Greater(t, uptime(i), youngest)
	}
}

func TestNewPrimaryThatRequiresAReplicaRefusesWritesUntilRejoin(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := SentinelSetForTest(t)
	set.RequireReplica()
	write := func() error { return set.primary.do("set", "key", 1) }
	await(t, "a write before the crash", write)

	set.Crash()
	set.Promote()
	require.ErrorContains(t, write(), "NOREPLICAS")

	set.Rejoin()
	await(t, "a write with a replica", write)
}
