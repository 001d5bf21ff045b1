package nodes

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestAStallOfOneShardIsMeasuredInFull(t *testing.T) {
	long.Test(t)
	const stall = 6 * pingLimit
	cluster := redistest.ClusterForTest(t)
	primary := redis.NewClient(&redis.Options{Addr: cluster.Primary(0).Addr()})
	defer func() { _ = primary.Close() }()
	awaitPing := func() {
		require.NoError(t, primary.ConfigResetStat(t.Context()).Err())
		require.Eventually(t, func() bool {
			return strings.Contains(primary.Info(t.Context(), "commandstats").Val(), "cmdstat_ping")
		}, time.Minute, pingEvery)
	}
	stop := StartProbes(&Set{URLs: []string{cluster.URL()}}, time.Now(), time.Minute)
	awaitPing()
	awaitPing() // the question for the version follows the first
	cluster.Primary(0).PauseForTest(t)
	time.Sleep(stall)
	node := stop()[0]
	require.Greater(t, node.SilentUs, 0.7*float64(stall.Microseconds()))
}
