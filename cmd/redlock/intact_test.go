package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const intactKey = "redlock-greeting-intact"

func onNodes(nodes string) invocation {
	return invocation{env: map[string]string{"REDLOCK_NODES": nodes}}
}

func codeOf(t *testing.T, s *redistest.Server) string {
	t.Helper()
	id := client(t, s.Addr()).InfoMap(t.Context(), "replication").Item("Replication", "master_replid")
	require.Len(t, id, 40)
	return id[:8]
}

// offeredLine returns the line to paste from the error of a long pause.
func offeredLine(t *testing.T, got outcome) string {
	t.Helper()
	require.Equal(t, cli.ExitNoQuorum, got.status, got.err)
	match := regexp.MustCompile(`end it with (redlock intact .*) - if one was`).FindStringSubmatch(got.err)
	require.NotNil(t, match, got.err)
	return match[1]
}

// requireOfferEndsPause requires that key is refused at first, and granted after the line from that error has run.
func requireOfferEndsPause(t *testing.T, i invocation, key string) {
	t.Helper()
	line := offeredLine(t, i.run(t, "acquire", key, "--ttl", "5m"))
	got := i.run(t, strings.Fields(line)[1:]...)
	require.Zero(t, got.status, got.err)
	require.Contains(t, got.out, "declared intact")
	got = i.run(t, "acquire", key, "--ttl", "5m")
	require.Zero(t, got.status, got.err)
}

func TestIntactListsTheCodesAndStoresEachOnItsNode(t *testing.T) {
	t.Parallel()
	servers := redistest.FreshForTest(t, 3)
	i := onNodes(nodeList(servers))
	a, b, c := codeOf(t, servers[0]), codeOf(t, servers[1]), codeOf(t, servers[2])
	list := func(states ...string) (want outcome) {
		for n, state := range states {
			want.out += servers[n].Addr() + ": " + state + " for clients without a prefix in database 0\n"
		}
		return want
	}
	assert.Equal(t, list(a+" not declared", b+" not declared", c+" not declared"), i.run(t, "intact"))
	for _, s := range servers {
		require.Empty(t, client(t, s.Addr()).Keys(t.Context(), "*").Val(), "a list changes nothing")
	}

	want := list(a+" declared intact", b+" not declared", c+" declared intact")
	for _, args := range [][]string{{c, a}, {a + "," + c}, {a + " " + c}, {a + ",", strings.ToUpper(c)}} {
		for _, s := range servers {
			require.NoError(t, client(t, s.Addr()).FlushAll(t.Context()).Err())
		}
		got := i.run(t, append([]string{"intact"}, args...)...)
		assert.Zero(t, got.status, args)
		assert.Equal(t, want.out, got.out, args)
	}
	assert.Equal(t, want, i.run(t, "intact"))
	assert.Equal(t, a, client(t, servers[0].Addr()).Get(t.Context(), intactKey).Val())
	assert.EqualValues(t, -1, client(t, servers[0].Addr()).TTL(t.Context(), intactKey).Val())
}

func TestIntactRefusesTheCodeOfAnEarlierRun(t *testing.T) {
	t.Parallel()
	server := redistest.FreshForTest(t, 1)[0]
	stale := codeOf(t, server)
	require.NoError(t, server.Kill())
	require.NoError(t, server.Restart())
	got := onNodes(server.URL()).run(t, "intact", stale)
	assert.Equal(t, cli.ExitNo, got.status)
	assert.Contains(t, got.err, "no node that answers has the code "+stale)
	assert.Empty(t, client(t, server.Addr()).Keys(t.Context(), "*").Val())
}

func TestIntactRefusesWhatIsNoCode(t *testing.T) {
	_, i := embedded(t, 1)
	for _, arg := range []string{"", ",", "3f9c01d", "3f9c01d2e", "3f9c01dg", "3f9c01d2,all", "redis://:secret@127.0.0.1"} {
		got := i.run(t, "intact", arg)
		assert.Equal(t, cli.ExitUsage, got.status, arg)
		assert.Contains(t, got.err, "a code has 8 digits", arg)
		assert.NotContains(t, got.err, "secret")
	}
}

func TestIntactNamesTheKeyThatItsUserIsDenied(t *testing.T) {
	t.Parallel()
	server := redistest.FreshForTest(t, 1, "--user", "locks", "on", ">secret", "~app:*", "~{app:*", "&*", "+@all")[0]
	i := onNodes("redis://locks:secret@" + server.Addr())
	assert.Contains(t, i.run(t, "acquire", "app:job", "--ttl", "1h").err, "allowed this user the key "+intactKey)
	got := i.run(t, "intact", codeOf(t, server))
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Contains(t, got.err, `"`+intactKey+`" was not stored`)
	assert.Contains(t, got.err, "NOPERM")
}

func TestIntactCoversOnePrefixAndDatabase(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	server := redistest.FreshForTest(t, 1)[0]
	i, code := onNodes(server.URL()+"/3"), codeOf(t, server)
	got := i.run(t, "intact", code, "--prefix", "app:")
	require.Zero(t, got.status)
	assert.Contains(t, got.out, `the prefix "app:" in database 3`)
	third := redis.NewClient(&redis.Options{Addr: server.Addr(), DB: 3})
	defer func() { _ = third.Close() }()
	assert.Equal(t, code, third.Get(t.Context(), "app:"+intactKey).Val())

	assert.Zero(t, i.run(t, "acquire", "job", "--ttl", "1h", "--prefix", "app:").status)
	assert.Equal(t, "redlock intact "+code, offeredLine(t, i.run(t, "acquire", "job", "--ttl", "1h")))
	assert.Equal(t, "redlock intact "+code+" --prefix app:",
		offeredLine(t, onNodes(server.URL()).run(t, "acquire", "job", "--ttl", "1h", "--prefix", "app:")))
}

func TestIntactEndsThePauseOfASentinelSet(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	set.FailOverPaused()
	requireOfferEndsPause(t, onNodes(set.URL()), "job")
}

func TestIntactEndsThePauseOfAClusterUntilAnyPrimaryRestarts(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, primary := range []int{0, 1} { // at least one of them does not have the declaration's key
		cluster.Restart(primary)
		requireOfferEndsPause(t, onNodes(cluster.URL()), cluster.KeyOn(primary, "job"))
	}
}
