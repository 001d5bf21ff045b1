package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

const tokenEnd = "/AAAAAAAAAAAAAAAAAAAAAA"

// statusOf returns the JSON document of a key.
func (i invocation) statusOf(t *testing.T, key string) map[string]any {
	t.Helper()
	got := i.patiently(t, "status --json "+key)
	require.Zero(t, got.status, got.err)
	var keys []map[string]any
	require.NoError(t, json.Unmarshal([]byte(got.out), &keys))
	return keys[0]
}

func TestForceSparesWhatMayBeDataAndItsValueFreesIt(t *testing.T) {
	for name, test := range map[string]struct {
		key, value string
		ttl        time.Duration
	}{
		"no expiry":                     {"job", "1", 0},
		"our token without an expiry":   {"job", token, 0},
		"a double quote":                {"job", `{"id":7}`, time.Hour},
		"129 bytes":                     {"job", strings.Repeat("é", 64) + "x", time.Hour},
		"a text that ends like a token": {"job", `see "this" at https://example.com` + tokenEnd, time.Hour},
		"a blob that ends like a token": {"job", strings.Repeat("x", 1001) + tokenEnd, time.Hour},
		"a declaration":                 {"app:" + wire.IntactKey, "abc", time.Hour},
		"the date of a failover":        {wire.FailoverKey, "abc", time.Hour},
	} {
		for _, nodes := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " on ", nodes), func(t *testing.T) {
				servers, i := embedded(t, 3)
				put(t, test.key, test.value, test.ttl, servers[:nodes]...)
				assert.Equal(t, true, i.statusOf(t, test.key)["may_be_data"])
				table := i.patiently(t, "status "+test.key).out
				assert.Contains(t, table, "may be data")
				assert.NotContains(t, table, " yes ")

				assert.Equal(t, cli.ExitNo, i.patiently(t, "release --force --yes "+test.key).status)
				assert.Equal(t, cli.ExitNo, i.patiently(t, "release --token another "+test.key).status)
				require.Equal(t, nodes, holders(test.key, servers))
				assert.Equal(t, test.ttl == 0, servers[0].TTL(test.key) == 0)

				got := i.run(t, "release", test.key, "--token", test.value, "--node-timeout", "5s")
				assert.Zero(t, got.status, got.err)
				unlocked(t, test.key, servers)
			})
		}
	}
}

// A renewal would give the value an expiry, and it would then pass for the remains of a lock that was lost.
func TestOurTokenFreesItsOnlyCopyWithoutAnExpiryWhateverTheOtherNodesDo(t *testing.T) {
	for _, name := range []string{"job", wire.PermitName("job", 2)} {
		for _, others := range []string{"free", "held by a rival", "one is down"} {
			t.Run(name+" "+others, func(t *testing.T) {
				servers, i := embedded(t, 3)
				put(t, name, token, 0, servers[0])
				switch others {
				case "held by a rival":
					put(t, name, "rival"+tokenEnd, time.Hour, servers[1:]...)
				case "one is down":
					servers[2].Close()
				}
				require.Equal(t, cli.ExitNo, i.patiently(t, "release job --force --yes").status)

				got := i.patiently(t, "release job --token "+token)
				assert.Zero(t, got.status, got.err)
				assert.False(t, servers[0].Exists(name))
				assert.Equal(t, others == "held by a rival", servers[1].Exists(name))
			})
		}
	}
}

func TestAValueThatNoArgumentCanHoldIsNotSentToTheTokenFlag(t *testing.T) {
	for value, cure := range map[string]string{`"text"`: "give --token", "\"\xff": "DEL", "\"\x00": "DEL"} {
		servers, i := embedded(t, 1)
		put(t, "job", value, time.Hour, servers...)
		assert.Contains(t, i.patiently(t, "release job --force --yes").err, cure)
	}
}

func TestAdviceToDeleteAValueNamesTheKeyAsTheNodeStoresIt(t *testing.T) {
	for _, name := range []string{"app:job", wire.PermitName("app:job", 2)} {
		servers, i := embedded(t, 1)
		put(t, name, "\xff", 0, servers...)
		assert.Contains(t, i.patiently(t, "release job --force --yes --prefix app:").err, name)
	}
}

func TestReleasingOurTokenTakesNoLookThatASilentNodeWouldDelay(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", token, time.Hour, servers...)
	var hasLooked atomic.Bool
	failCommands(servers[0], func(args []string) bool {
		if slices.Contains(args, wire.PermitName("job", 1)) {
			hasLooked.Store(true)
		}
		return false
	})
	assert.Zero(t, i.patiently(t, "release job --token "+token).status)
	assert.False(t, hasLooked.Load())
}

func TestForceFreesWhatPassesForALock(t *testing.T) {
	for value, ttl := range map[string]time.Duration{
		strings.Repeat("x", 128):                  time.Hour,
		`"` + strings.Repeat("x", 999) + tokenEnd: time.Hour,
		wire.Readers: 0,
	} {
		servers, i := embedded(t, 1)
		put(t, "job", value, ttl, servers...)
		assert.NotEqual(t, true, i.statusOf(t, "job")["may_be_data"])
		assert.Zero(t, i.patiently(t, "release job --force --yes").status)
		unlocked(t, "job", servers)
	}
}

func TestDataBesideALockStopsTheWholeForcedRelease(t *testing.T) {
	for _, name := range []string{"job", wire.PermitName("job", 2)} {
		servers, i := embedded(t, 3)
		put(t, "job", token, time.Hour, servers[:2]...)
		put(t, name, `{"id":7}`, time.Hour, servers[2])
		assert.Equal(t, true, i.statusOf(t, "job")["may_be_data"])
		assert.Equal(t, cli.ExitNo, i.patiently(t, "release job --force --yes").status)
		assert.True(t, servers[0].Exists("job") && servers[2].Exists(name))

		assert.Zero(t, i.patiently(t, `release job --token {"id":7}`).status)
		assert.False(t, servers[2].Exists(name))
		assert.Equal(t, 2, holders("job", servers))
	}
}

func TestATokenOnAMinorityStillHoldsNoLock(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Hour, servers[0])
	assert.Equal(t, cli.ExitNo, i.patiently(t, "release job --token "+token).status)
}

func TestATextThatEndsLikeATokenHasNoOwnerAndIsNotListed(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", "notes at https://example.com/released-2026-03-01-v2", time.Hour, servers...)
	key := i.statusOf(t, "job")
	assert.Nil(t, key["owner"])
	assert.Equal(t, false, key["finished"])
	assert.Empty(t, i.patiently(t, "status").out)
}

func TestStatusShowsOurTokenInFull(t *testing.T) {
	servers, i := embedded(t, 1)
	long := wire.NewToken(strings.Repeat("pod-", 20))
	put(t, "job", long, time.Hour, servers...)
	assert.Contains(t, i.patiently(t, "status job").out, long)

	put(t, "other", strings.Repeat("x", 100), time.Hour, servers...)
	shown := strings.Fields(i.patiently(t, "status other").out)
	assert.Contains(t, i.patiently(t, "release other --token "+shown[len(shown)-1]).err, "--json")
}

func TestReadersThatCannotBeListedAreNotTakenForData(t *testing.T) {
	servers, i := embedded(t, 1)
	putReaders(t, 1, servers[0])
	failCommands(servers[0], func(args []string) bool { return len(args) > 0 && args[0] == wire.ReadersName("db") })
	assert.Equal(t, true, i.statusOf(t, "db")["readers_incomplete"])
	got := runRedlock(t, i.env["REDLOCK_NODES"], "exit", "run", "-v", "--wait", "2s", "db", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.NotContains(t, got.err, "data")
}

func TestRealServersStatusDoesNotCallACappedCountExact(t *testing.T) {
	servers := redistest.FreshForTest(t, 1)
	i, c := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(servers)}}, client(t, servers[0].Addr())
	const add = `for i = 1, 10001 do redis.call('ZADD', KEYS[1], ARGV[1], i .. ARGV[2]) end return 1`
	expiry := time.Now().Add(time.Hour).UnixMilli()
	require.NoError(t, c.Set(t.Context(), "db", wire.Readers, time.Hour).Err())
	require.NoError(t, c.Eval(t.Context(), add, []string{wire.ReadersName("db")}, expiry, wire.ReaderToken(tokenEnd)).Err())
	require.NoError(t, c.Eval(t.Context(), add, []string{wire.ListName("db")}, expiry, "").Err())

	table := i.patiently(t, "status db").out
	assert.Contains(t, table, "at least 10000 readers")
	assert.Contains(t, table, "at least 10000 writers")
	key := i.statusOf(t, "db")
	assert.Equal(t, true, key["readers_incomplete"])
	assert.Equal(t, map[string]any{"writers": 10000.0, "readers": 0.0, "incomplete": true}, key["waiting"])
	assert.Contains(t, i.patiently(t, "release db --force --yes").out, "at least 10000 readers")
}
