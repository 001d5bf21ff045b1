package redsync_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestAdviceOnTheGuardNamesTheVariableAndWorks(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T) *goredislib.Client{
		"a server without INFO": func(t *testing.T) *goredislib.Client {
			node := miniredis.RunT(t)
			node.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) (answered bool) {
				if command == "INFO" {
					peer.WriteError("ERR unknown command 'info'")
				}
				return command == "INFO"
			})
			return goredislib.NewClient(&goredislib.Options{Addr: node.Addr()})
		},
		"a server without a run_id": func(t *testing.T) *goredislib.Client {
			node := miniredis.RunT(t)
			node.Server().SetPreHook(func(peer *server.Peer, command string, _ ...string) (answered bool) {
				if command == "INFO" {
					peer.WriteBulk("role:master\r\nuptime_in_seconds:9000\r\n")
				}
				return command == "INFO"
			})
			return goredislib.NewClient(&goredislib.Options{Addr: node.Addr()})
		},
		"a full cache": func(t *testing.T) *goredislib.Client {
			cache := redistest.ForTest(t, 1, "--maxmemory-policy", "allkeys-lru")[0]
			c := goredislib.NewClient(&goredislib.Options{Addr: cache.Addr()})
			require.NoError(t, c.SetRange(t.Context(), "cached", 30<<20, "x").Err())
			var used int
			_, err := fmt.Sscan(c.InfoMap(t.Context(), "memory").Item("Memory", "used_memory"), &used)
			require.NoError(t, err)
			require.NoError(t, c.ConfigSet(t.Context(), "maxmemory", fmt.Sprint(used+1<<20)).Err())
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			client := prepare(t)
			t.Cleanup(func() { _ = client.Close() })
			rs := over(t, client)
			err := rs.NewMutex("job").TryLock()
			require.Error(t, err)
			require.NotRegexp(t, "Guard(Brief|Off)", err.Error())
			advised := regexp.MustCompile(`REDSYNC_RESTART_GUARD=(\w+) for`).FindStringSubmatch(err.Error())
			require.NotNil(t, advised, err)
			require.NoError(t, rs.Close())

			t.Setenv("REDSYNC_RESTART_GUARD", advised[1])
			require.NoError(t, over(t, client).NewMutex("job").Lock())
		})
	}
}

func TestAUserWithFewKeysIsToldAfterAFailoverWhichRightItNeeds(t *testing.T) {
	servers := redistest.ForTest(t, 2)
	require.NoError(t, servers[1].Kill())
	host, port, _ := strings.Cut(servers[1].Addr(), ":")
	admin := goredislib.NewClient(&goredislib.Options{Addr: servers[0].Addr()})
	shop := goredislib.NewClient(&goredislib.Options{Addr: servers[0].Addr(), Username: "shop", Password: "pw"})
	t.Cleanup(func() { _, _ = admin.Close(), shop.Close() })
	require.NoError(t, admin.Do(t.Context(), "replicaof", host, port).Err())
	require.NoError(t, admin.Do(t.Context(), "replicaof", "no", "one").Err())
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "shop", "on", ">pw", "~shop:*", "+@all", "-@dangerous", "+info").Err())
	tryWithNewLocker := func() error {
		rs := over(t, shop)
		defer func() { _ = rs.Close() }()
		return rs.NewMutex("shop:job", redsync.WithExpiry(2*time.Minute)).TryLock()
	}

	err := tryWithNewLocker()
	require.ErrorContains(t, err, "the keys redlock-greeting*")
	require.NotContains(t, err.Error(), "KeyPrefix")

	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "shop", "~redlock-greeting*").Err())
	require.ErrorContains(t, tryWithNewLocker(), "may have failed over")
	require.NoError(t, admin.Get(t.Context(), "redlock-greeting-failover").Err())
}
