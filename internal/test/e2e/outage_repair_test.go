package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRealServersPassTheWriteProbeOnlyIfTheyAcceptItsCommand(t *testing.T) {
	t.Parallel()
	set := wire.Command{Set: wire.Set{Key: "orders"}}
	renew := wire.Command{Args: wire.RenewArgs(world.RenewScript, []any{"orders"}, "", 0, wire.Extends, "1", 0)}
	read := wire.Command{Args: wire.Share{Key: "orders"}.RenewArgs(0, wire.Extends)}
	ctx, client := t.Context(), plainClient(t, redistest.ForTest(t, 1)[0])
	require.NoError(t, client.ScriptLoad(ctx, wire.WriteProbe.Body).Err())
	require.NoError(t, client.Set(ctx, "orders", "token", time.Hour).Err())
	require.NoError(t, client.ZAdd(ctx, wire.ReadersName("orders"), redis.Z{Score: 1, Member: "reader"}).Err())
	passesAfter := func(change string, refused wire.Command) bool {
		var args []any
		for word := range strings.FieldsSeq(change) {
			args = append(args, word)
		}
		require.NoError(t, client.Do(ctx, args...).Err())
		texts, err := client.Do(ctx, wire.WriteProbeArgs(refused)...).StringSlice()
		if err != nil {
			return wire.PassesWriteProbe(wire.Value{Kind: wire.Failure, Text: err.Error()})
		}
		reply := wire.Value{Kind: wire.List}
		for _, text := range texts {
			reply.List = append(reply.List, wire.Value{Kind: wire.Text, Text: text})
		}
		return wire.PassesWriteProbe(reply)
	}
	for _, c := range []struct {
		refused                wire.Command
		setting, fault, repair string
	}{
		{set, "config set maxmemory", "1", "0"},
		{renew, "config set maxmemory", "1", "0"},
		{set, "config set min-replicas-to-write", "1", "0"},
		{set, "acl setuser default", "-set", "+set"},
		{renew, "acl setuser default", "-pexpire", "+pexpire"},
		{read, "acl setuser default", "-zadd", "+zadd"},
		{read, "acl setuser default", "-time", "+time"},
		{set, "acl setuser default", "resetkeys", "~orders"},
		{renew, "acl setuser default", "-zadd", "~{orders}:redlock-fence"},
	} {
		require.False(t, passesAfter(c.setting+" "+c.fault, c.refused), "%+v", c)
		require.True(t, passesAfter(c.setting+" "+c.repair, c.refused), "%+v", c)
	}
	require.Equal(t, "2", client.InfoMap(ctx, "persistence").Item("Persistence", "rdb_changes_since_last_save"))
}

func TestClusterWithAShardThatWasFullIsUpAgainWithoutALock(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	urls, tag := []string{cluster.URL()}, tagOn(cluster, 1)
	lockers := []*redlock.Locker{openURLs(t, urls), openURLs(t, urls, redlock.WithFencing())}
	admin := plainClient(t, cluster.Primary(1))
	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
	for _, l := range lockers {
		eventually(t, func() bool {
			_, err := l.TryAcquire(t.Context(), tag+"nightly", ampleTTL)
			return err != nil && l.Stats().Nodes[0].Cause() == "full"
		})
	}
	require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", "0").Err())
	for _, l := range lockers {
		eventually(t, func() bool { return l.Stats().Nodes[0].Up })
	}
}
