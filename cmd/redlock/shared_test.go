package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// read acquires "db" as a reader, and returns the token.
func (i invocation) read(t *testing.T, owner, ttl string) string {
	t.Helper()
	got := i.patiently(t, "acquire db -s --json --owner "+owner+" --ttl "+ttl)
	require.Zero(t, got.status, got.err)
	var grant struct{ Token string }
	require.NoError(t, json.Unmarshal([]byte(got.out), &grant))
	return grant.Token
}

// putReaders stores n readers of "db" on one node.
func putReaders(t *testing.T, n int, server *miniredis.Miniredis) {
	t.Helper()
	put(t, "db", wire.Readers, time.Hour, server)
	for i := range n {
		expiry := float64(time.Now().Add(time.Hour).UnixMilli())
		_, err := server.ZAdd(wire.ReadersName("db"), expiry, wire.ReaderToken(wire.NewToken(fmt.Sprintf("web%02d", i))))
		require.NoError(t, err)
	}
}

func TestWhatAReaderCannotHaveIsRefusedByName(t *testing.T) {
	for line, text := range map[string]string{
		"run -s -x a -- true":                      "give either --shared or --exclusive",
		"run -s --holders 2 a -- true":             "give either --shared or --holders",
		"run -s --fence a -- true":                 "give either --shared or --fence",
		"run -s --min-hold 1m a -- true":           "give either --shared or --min-hold",
		"run -s a b -- true":                       "--shared takes one key",
		"acquire --shared --ttl 5s --holders 2 a":  "give either --shared or --holders",
		"acquire --shared --ttl 5s --fence a":      "give either --shared or --fence",
		"acquire --shared --ttl 5s a b":            "--shared takes one key",
		"renew a --ttl 1s --token " + wire.Readers: "stands for all readers",
		"release a --token " + wire.Readers:        "--force releases them all",
	} {
		got := invocation{}.run(t, strings.Fields(line)...)
		assert.Equal(t, cli.ExitUsage, got.status, line)
		assert.Contains(t, got.err, text)
	}
}

func TestScheduledReaderKeepsNoMinimumHold(t *testing.T) {
	servers, i := embedded(t, 1)
	got := runRedlock(t, i.env["REDLOCK_NODES"], "exit",
		"run", "-s", "-v", "-E", "0", "--holders", "1", "db", "--", roletest.Program(), "0")
	require.Zero(t, got.status, got.err)
	assert.Contains(t, got.err, "db: locked as a reader\n")
	assert.Empty(t, servers[0].Keys())
}

func TestReaderIsRenewedAndReleasedAloneByItsToken(t *testing.T) {
	servers, i := embedded(t, 1)
	first, second := i.read(t, "web1", "1m"), i.read(t, "web2", "1m")
	require.Zero(t, i.patiently(t, "renew db --ttl 1h --token "+first).status)
	assert.Regexp(t, `^3\d{3}\n$`, i.patiently(t, "ttl db").out)

	assert.Equal(t, outcome{out: "released one reader of db, held with " + first + "\n"},
		i.patiently(t, "release db --token "+first))
	assert.Regexp(t, `^\d\d?\n$`, i.patiently(t, "ttl db").out)

	put(t, wire.PermitName("db", 1), token, time.Hour, servers...)
	for _, line := range []string{"release db --token ", "renew db --ttl 1m --token "} {
		got := i.patiently(t, line+first)
		assert.Equal(t, cli.ExitNo, got.status, got.err)
	}
	require.Zero(t, i.patiently(t, "release db --token "+second).status)
	unlocked(t, "db", servers)
}

func TestForceEndsAllReadersAndNamesThem(t *testing.T) {
	servers, i := embedded(t, 1)
	first := i.read(t, "web1", "1h")
	i.read(t, "web2", "1h")
	i.asks, i.input = true, "y\n"
	got := i.patiently(t, "release db --force")
	assert.Zero(t, got.status, got.err)
	assert.Contains(t, got.err, "Release all readers of db?")
	assert.Equal(t, "released db, held by 2 readers (web1, web2)\n", got.out)
	unlocked(t, "db", servers)

	i.read(t, "web3", "1h")
	assert.Equal(t, cli.ExitNo, i.patiently(t, "renew db --ttl 1m --token "+first).status)
}

func TestReadersOnAMinorityAreShownAndReleasedByForce(t *testing.T) {
	servers, i := embedded(t, 3)
	putReaders(t, 1, servers[2])
	assert.Regexp(t, `\ndb +no .*\n  .*: has readers for `, i.patiently(t, "status db").out)
	assert.Equal(t, outcome{out: "released db, held by readers\n"}, i.patiently(t, "release db --force --yes"))
	unlocked(t, "db", servers)
}

func TestStatusListsTheReaders(t *testing.T) {
	servers, i := embedded(t, 3)
	first, second := i.read(t, "web1", "1h"), i.read(t, "web2", "2h")
	for _, line := range []string{"status", "status db"} {
		got := i.patiently(t, line)
		assert.Zero(t, got.status, got.err)
		assert.Regexp(t, fmt.Sprintf(`^KEY .*\ndb +yes .* 3 of 3 +- +- +\(2 readers\)\n`+
			`  reader web1 for \S+, age \d+s, token %s\n  reader web2 for \S+, age \d+s, token %s\n$`,
			regexp.QuoteMeta(first), regexp.QuoteMeta(second)), got.out)
	}
	assert.Equal(t, "db\n:4\n", i.run(t, "__complete", "release", "").out)

	put(t, wire.PermitName("db", 1), token, 3*time.Hour, servers...)
	var keys []struct {
		Held, Shared bool
		Holders      []struct{ Permit int }
		Readers      []struct {
			Token, Owner string
			TTL          int64 `json:"ttl_ms"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(i.patiently(t, "status --json db free").out), &keys))
	db, free := keys[0], keys[1]
	assert.True(t, db.Held && db.Shared)
	assert.Len(t, db.Holders, 2)
	require.Len(t, db.Readers, 2)
	assert.Equal(t, []string{first, "web1"}, []string{db.Readers[0].Token, db.Readers[0].Owner})
	assert.InDelta(t, time.Hour.Milliseconds(), db.Readers[0].TTL, float64(time.Minute.Milliseconds()))
	assert.False(t, free.Shared)
	assert.NotNil(t, free.Readers, "an empty list, like that of holders")
}

func TestManyReadersAreCountedInsteadOfNamed(t *testing.T) {
	servers, i := embedded(t, 1)
	putReaders(t, 23, servers[0])
	assert.Regexp(t, `reader web19 .*\n  and 3 more, which --json lists\n$`, i.patiently(t, "status db").out)
	got := i.patiently(t, "acquire db --ttl 1m")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Contains(t, got.err, `"db" is held by 23 readers (web00, web01, web02, web03, web04 and 18 more) for another`)
}

func TestReaderIsToldWhichWriterHoldsTheKey(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "db", token, time.Hour, servers...)
	got := i.patiently(t, "acquire db -s --ttl 1m")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Contains(t, got.err, `"db" is held by web1:4711 for another`)
}

func TestRealServersReadersOverlapAndAWaitingWriterComesNext(t *testing.T) {
	t.Parallel()
	nodes := nodeList(redistest.ForTest(t, 3))
	i := invocation{env: map[string]string{"REDLOCK_NODES": nodes}}
	var endReaders []func()
	for _, owner := range []string{"web1", "web2"} {
		c := redlockCommand(nodes, "copy", "run", "--shared", "--owner", owner, "db", "--", roletest.Program())
		stdin := startCopying(t, c)
		endReaders = append(endReaders, func() {
			require.NoError(t, stdin.Close())
			require.NoError(t, c.Wait())
		})
	}
	got := runRedlock(t, nodes, "exit", "run", "-x", "db", "--", roletest.Program(), "0")
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Contains(t, got.err, `"db" is held by 2 readers (web1, web2) for another`)

	log := t.TempDir() + "/log"
	require.NoError(t, os.WriteFile(log, nil, 0o600))
	writer := redlockCommand(nodes, "critical", "run", "--wait", "forever", "db", "--", roletest.Program(), log)
	startWithOutput(t, writer)
	require.Eventually(t, func() bool {
		got = runRedlock(t, nodes, "exit", "run", "-s", "db", "--", roletest.Program(), "0")
		return got.status != 0
	}, roletest.Patience, time.Millisecond)
	assert.Equal(t, cli.ExitHeld, got.status)
	assert.Contains(t, got.err, `"db" is closed to new readers, because it is a writer's turn`)

	for _, end := range endReaders {
		assert.Regexp(t, `reader web2 `, i.patiently(t, "status db").out)
		written, err := os.ReadFile(log)
		require.NoError(t, err)
		require.Empty(t, written, "the writer ran beside a reader")
		end()
	}
	require.NoError(t, writer.Wait())
	written, err := os.ReadFile(log)
	require.NoError(t, err)
	assert.Equal(t, "begin\nend\n", string(written))
}
