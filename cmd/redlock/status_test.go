package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/wire"
)

const token = "web1:4711/AAAAAAAAAAAAAAAAAAAAAA"

func TestStatusTellsHeldFreeAndForeignKeys(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	put(t, "split", "one", time.Minute, servers[0])
	put(t, "split", "two", 0, servers[1])
	require.NoError(t, pushed(servers[2].Lpush("list", "x")))

	got := i.run(t, "status", "job", "free", "split", "list")
	assert.Zero(t, got.status, got.err)
	want := []string{
		`KEY +HELD +TTL +NODES +FENCE +AGE +TOKEN`,
		`job +yes +[3-6]\d\.\ds +3 of 3 +- +- +` + token,
		`free +no +- +- +- +- +-`,
		`split +no +- +- +- +- +-`,
		`  ` + servers[0].Addr() + `: holds one for \d+\.\ds`,
		`  ` + servers[1].Addr() + `: holds two for none; that may be data, because it never expires`,
		`list +no +- +- +- +- +-`,
		`  ` + servers[2].Addr() + `: holds a list, not a lock`,
	}
	lines := strings.Split(strings.TrimSuffix(got.out, "\n"), "\n")
	require.Len(t, lines, len(want), got.out)
	for i := range want {
		assert.Regexp(t, "^"+want[i]+"$", lines[i])
	}
}

func pushed(_ int, err error) error { return err }

func TestStatusSaysUnknownWhereTooFewNodesAnswer(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers...)
	first := servers[0].Addr() // which a closed one does not tell
	servers[0].Close()
	got := i.run(t, "status", "job")
	assert.Zero(t, got.status, got.err)
	assert.Regexp(t, `job +yes +\S+ +2 of 3`, got.out)
	assert.Contains(t, got.out, "  "+first+": ")

	servers[1].Close()
	got = i.run(t, "status", "job")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `job +unknown`, got.out)
	assert.Contains(t, got.out, servers[2].Addr()+": holds "+token)
	assert.Regexp(t, `^redlock: inspect "job": no quorum \(needs 2 of 3 nodes\): .*\(redlock check says what is wrong with the nodes\)\n$`, got.err)

	got = i.run(t, "status", "--json", "job")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	var keys []map[string]any
	require.NoError(t, json.Unmarshal([]byte(got.out), &keys))
	assert.Nil(t, keys[0]["held"])
	assert.Contains(t, keys[0]["error"], "no quorum")
}

// The node that does not answer may complete the quorum of a lock that the others have in part.
func TestAKeyIsNotCalledFreeWhileASilentNodeMayHoldIt(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers[:2]...)
	for _, s := range servers {
		put(t, "data", "of another program", 0, s)
	}
	servers[2].Del("data")
	servers[1].Close()
	text := `"job" may be held with ` + token + `: 1 of 3 nodes have this token, and 1 did not answer`
	for _, command := range []string{"status job", "status", "status --json job", "ttl job"} {
		got := i.run(t, strings.Fields(command)...)
		assert.Equal(t, cli.ExitNoQuorum, got.status, command)
		assert.Contains(t, got.err, text, command)
		assert.NotRegexp(t, `(?m)^data |"data"`, got.out)
	}
	assert.Regexp(t, `job +unknown`, i.run(t, "status").out)
	assert.Contains(t, i.run(t, "status", "--json", "job").out, `"held": null`)
}

func TestStatusRefusesOver1000KeysBeforeItAsksANode(t *testing.T) {
	servers, i := embedded(t, 1)
	args := []string{"status"}
	for n := range 1001 {
		args = append(args, fmt.Sprint("job", n))
	}
	servers[0].Close()
	assert.Equal(t, cli.ExitUsage, i.run(t, args...).status)
	assert.Equal(t, cli.ExitNoQuorum, i.run(t, args[:1+1000]...).status)
}

func TestKeysMayBeginWithADash(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "-job", token, time.Minute, servers...)
	assert.Regexp(t, `-job +yes`, i.run(t, "status", "--", "-job").out)
	assert.Zero(t, i.run(t, "release", "--force", "--yes", "--", "-job").status)
	assert.Contains(t, i.run(t, "status", "job", "--", "true").err, "takes no command after --")
}

func TestStatusAsJSON(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, time.Minute, servers[:2]...)
	put(t, "foreign", "x", 0, servers...)
	got := i.run(t, "status", "--json", "job", "foreign", "free")
	require.Zero(t, got.status, got.err)
	var keys []struct {
		Held         *bool
		Token, Owner string
		TTL          *int64 `json:"ttl_ms"`
		Nodes        []map[string]any
	}
	require.NoError(t, json.Unmarshal([]byte(got.out), &keys))
	require.Len(t, keys, 3)
	job, foreign, free := keys[0], keys[1], keys[2]
	assert.True(t, *job.Held)
	assert.Equal(t, token, job.Token)
	assert.Equal(t, "web1:4711", job.Owner)
	assert.InDelta(t, 60_000, *job.TTL, 10_000)
	assert.Equal(t, servers[0].Addr(), job.Nodes[0]["node"])
	assert.Equal(t, map[string]any{"node": servers[2].Addr()}, job.Nodes[2])
	assert.EqualValues(t, -1, *foreign.TTL)
	assert.Empty(t, foreign.Owner)
	assert.False(t, *free.Held)
	assert.Nil(t, free.TTL)
}

func TestTextsOfOthersCannotMoveTheCursor(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", "\x1b[2Jowned\r\n", time.Minute, servers...)
	put(t, "long", strings.Repeat("x", 1000), time.Minute, servers...)
	put(t, "other bytes", "\x9b2J\xff", time.Minute, servers...) // ESC [ and an escape character of the table's
	got := i.run(t, "status", "--all-nodes", "job", "long", "no\x07pe", "other bytes")
	assert.Zero(t, got.status)
	assert.NotContains(t, got.out, "\x1b")
	assert.NotContains(t, got.out, "\r")
	assert.NotContains(t, got.out, "\x07")
	assert.Contains(t, got.out, `"\x1b[2Jowned\r\n"`)
	assert.Regexp(t, `other bytes +yes +\S+ +1 of 1 +- +- +"\\x9b2J\\xff"\n`, got.out)
	assert.NotContains(t, got.out, strings.Repeat("x", 81))
}

func TestANodeThatHoldsAnEmptyValueIsNoNodeWithoutTheKey(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", "", time.Minute, servers...)
	assert.Contains(t, i.run(t, "status", "--all-nodes", "job").out, `holds "" for `)
	assert.Regexp(t, `(?s)"nodes".*"ttl_ms": [3-6]\d{4}\b`, i.run(t, "status", "--json", "job").out)
}

func TestTTLPrintsWhatRedisCLIPrints(t *testing.T) {
	servers, i := embedded(t, 3)
	put(t, "job", token, 90*time.Second, servers[0])
	put(t, "job", token, 59500*time.Millisecond, servers[1:]...)
	put(t, "endless", token, 0, servers...)
	for _, test := range []struct {
		args, out string
		status    int
	}{
		{"ttl job", `^(60|5\d)\n$`, 0},
		{"ttl --ms job", `^5\d{4}\n$`, 0},
		{"ttl endless", "^-1\n$", 0},
		{"ttl free", "^-2\n$", cli.ExitNo},
		{"ttl --ms free", "^-2\n$", cli.ExitNo},
	} {
		got := i.run(t, strings.Fields(test.args)...)
		assert.Equal(t, test.status, got.status, test.args)
		assert.Regexp(t, test.out, got.out, test.args)
		assert.Empty(t, got.err)
	}
	servers[0].Close()
	servers[1].Close()
	got := i.run(t, "ttl", "job")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Empty(t, got.out)
}

func TestStatusShowsAnAgeWhereItIsKnown(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", token, time.Minute, servers...)
	assert.NotContains(t, i.patiently(t, "status --json job").out, "age_ms")
	put(t, wire.PermitName("job", 1), wire.NewDatedToken("web2", time.Now().Add(-25*time.Hour)), time.Hour, servers...)
	for _, line := range []string{"status", "status job"} {
		assert.Regexp(t, ` 25h0m\d+s +web2/`, i.patiently(t, line).out)
		assert.Regexp(t, `(?s)"age_ms": 900\d{5},.*"holders".*"age_ms": 900\d{5},`, i.patiently(t, line+" --json").out)
	}
	i.read(t, "web1", "1h")
	assert.Regexp(t, `(?s)"readers": \[.*"age_ms"`, i.patiently(t, "status --json db").out)
}
