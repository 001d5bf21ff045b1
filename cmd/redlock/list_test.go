package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const fill = `for i = 1, ARGV[1] do redis.call('SET', ARGV[2] .. i, ARGV[3], 'EX', 3600) end return 1`

func TestRealServersStatusFindsLocksAmongOtherKeys(t *testing.T) {
	servers := redistest.FreshForTest(t, 1)
	i, c := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(servers)}}, client(t, servers[0].Addr())
	require.NoError(t, c.Eval(t.Context(), fill, nil, 15_000, "data", "x").Err())
	require.NoError(t, c.Eval(t.Context(), fill, nil, 50, "job", token).Err())
	require.NoError(t, c.LPush(t.Context(), "jobs", "x").Err())
	for _, rights := range [][]any{{"+@all"}, {"resetkeys", "~job*"}, {"-getrange"}} {
		require.NoError(t, c.Do(t.Context(), append([]any{"acl", "setuser", "default"}, rights...)...).Err())
		got := i.patiently(t, "status")
		assert.Zero(t, got.status, got.err)
		assert.NotContains(t, got.err, "too many keys")
		assert.Equal(t, 50, strings.Count(got.out, token), rights)
	}
}

func TestRealServersStatusDoesNotCallACutListEmpty(t *testing.T) {
	servers := redistest.FreshForTest(t, 1)
	const ownerless = "/AAAAAAAAAAAAAAAAAAAAAA" // ends like a token
	require.NoError(t, client(t, servers[0].Addr()).Eval(t.Context(), fill, nil, 5_000, "data", ownerless).Err())
	got := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(servers)}}.patiently(t, "status --json")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Contains(t, got.err, "too many keys to tell")
	assert.Empty(t, got.out)
}

func TestCompletionOffersHeldKeys(t *testing.T) {
	servers, i := embedded(t, 3)
	for _, key := range []string{"app:job", "report", "needs quotes", "$HOME"} {
		put(t, key, token, time.Minute, servers...)
	}
	put(t, "leftover", token, time.Minute, servers[0])
	put(t, "data", "x", 0, servers...)
	for line, want := range map[string]string{
		"status ": "app:job\nreport\n", "status report ": "app:job\n", "release r": "report\n",
		"renew --prefix app: ": "job\n", "ttl a": "app:job\n", "ttl report ": "",
	} {
		assert.Equal(t, want+":4\n", i.run(t, strings.Split("__complete "+line, " ")...).out, line)
	}
}

func TestStatusShowsTheFullKeyAndLongTimes(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "app:job", token, 90*time.Minute, servers...)
	got := i.run(t, "status", "--prefix", "app:", "job")
	assert.Regexp(t, `job +yes +1h\d+m\d+s `, got.out)
	assert.Contains(t, got.err, `full key "app:job"`)
}

func TestRealServersThatQuoteThePasswordDoNotGetItPrinted(t *testing.T) {
	servers := redistest.ForTest(t, 1, "--rename-command", "HELLO", "", "--rename-command", "AUTH", "")
	i := invocation{env: map[string]string{"REDLOCK_NODES": nodeList(servers), "REDLOCK_PASSWORD": "swordfish"}}
	for _, args := range [][]string{{"status"}, {"status", "--json", "job"}, {"check"}} {
		got := i.run(t, args...)
		assert.NotZero(t, got.status, args)
		assert.Contains(t, got.out+got.err, servers[0].Addr(), args)
		assert.NotContains(t, got.out+got.err, "swordfish", args)
	}
}
