package e2e

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/address"
)

func TestClusterIsListedAlthoughItsFirstAddressesHangOrKnowNoSlots(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster, others := redistest.ClusterForTest(t), redistest.BareForTest(t, 2, "", "--cluster-enabled", "yes")
	key, slotless := cluster.KeyOn(1, "job"), "redis+cluster://"+others[0].Addr()
	_, err := openURLs(t, []string{cluster.URL()}).TryAcquire(t.Context(), key, ampleTTL)
	require.NoError(t, err)
	others[1].PauseForTest(t)
	connect := func(url string) redis.UniversalClient {
		nodes, err := address.Parse([]string{url}, time.Hour)
		require.NoError(t, err)
		client := nodes[0].NewClient()
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	n, err := connect(slotless+"?addr="+others[1].Addr()+"&addr="+cluster.Primary(0).Addr()).Exists(t.Context(), key).Result()
	require.NoError(t, err)
	require.EqualValues(t, 1, n)
	require.Error(t, connect(slotless).DBSize(t.Context()).Err(), "a Cluster without a map is not empty")
}

func TestClusterNamesARefusedLoginAlthoughItsFirstAddressIsDead(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	url := "redis+cluster://nobody:wrong@127.0.0.1:" + redistest.PortForTest(t) + "?addr=" + cluster.Primary(0).Addr()
	_, err := openURLs(t, []string{url}).TryAcquire(t.Context(), "job", ampleTTL)
	require.ErrorContains(t, err, "WRONGPASS")
}
