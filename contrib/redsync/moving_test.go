package redsync_test

import (
	"fmt"
	"log"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestExtendAtHalfTheExpiryOutlastsAShortStall(t *testing.T) {
	for name, open := range map[string]func(redlocktest.Set) *redsync.Redsync{
		"From": func(nodes redlocktest.Set) *redsync.Redsync { return redsync.From(nodes.Locker()) },
		"New": func(nodes redlocktest.Set) *redsync.Redsync {
			var pools []redis.Pool
			for _, client := range nodes.Clients() {
				pools = append(pools, goredis.NewPool(client))
			}
			return redsync.New(pools...)
		},
	} {
		for _, count := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", count), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					nodes := redlocktest.Nodes(t, count)
					rs := open(nodes)
					defer func() { require.NoError(t, rs.Close()) }()
					m := rs.NewMutex("orders")
					require.NoError(t, m.Lock())
					time.Sleep(4 * time.Second)
					nodes.Hang()
					time.AfterFunc(600*time.Millisecond, nodes.Resume)
					isExtended, err := m.Extend()
					require.NoError(t, err)
					require.True(t, isExtended)
				})
			})
		}
	}
}

func TestAServerThatMayEvictGetsOneWarningThoughEachRedsyncHasANewLocker(t *testing.T) {
	server := redistest.ForTest(t, 1, "--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru")[0]
	var output strings.Builder // the default handler of slog writes to package log, which has a mutex
	defer log.SetOutput(log.Writer())
	log.SetOutput(&output)
	for range 3 {
		client := goredislib.NewClient(&goredislib.Options{Addr: server.Addr()})
		rs := redsync.New(goredis.NewPool(client))
		require.NoError(t, cycle(rs.NewMutex("orders")))
		require.NoError(t, rs.Close())
		require.NoError(t, client.Close())
	}
	log.SetOutput(t.Output())
	require.Equal(t, 1, strings.Count(output.String(), "may evict"), output.String())
	require.Contains(t, output.String(), server.Addr())
}
