package main

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestFinishedJobIsNotCalledHeld(t *testing.T) {
	const finished = `(ended,|is|otherwise) kept until (\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d`
	_, i := embedded(t, 3)
	for _, want := range []int{0, cli.ExitHeld} {
		got := runRedlock(t, i.env["REDLOCK_NODES"], "exit", "run", "-v", "--min-hold", "1h", "job", "--", roletest.Program(), "0")
		assert.Equal(t, want, got.status)
		assert.Regexp(t, finished, got.err)
		assert.NotRegexp(t, "held|released|is ended", got.err)
	}
	i.asks, i.input = true, "no\n"
	for line, want := range map[string]int{
		"status": 0, "status job": 0, "status --all-nodes job": 0,
		"acquire job --ttl 1m": cli.ExitHeld, "release --force job": cli.ExitNo,
	} {
		got := i.run(t, strings.Fields(line)...)
		assert.Equal(t, want, got.status, line)
		assert.Regexp(t, finished, got.out+got.err, line)
		assert.NotRegexp(t, " (yes|held|holds|holder) ", got.out+got.err, line)
	}
	assert.Zero(t, i.run(t, "ttl", "job").status)

	require.Zero(t, i.run(t, "acquire", "job", "--holders", "2", "--ttl", "10m").status)
	assert.Regexp(t, `is held by \S+, and `+finished, i.run(t, "acquire", "job", "--holders", "2", "--ttl", "1m").err)
	type holder struct{ Finished bool }
	var keys []struct {
		Held, Finished bool
		KeptUntil      time.Time `json:"kept_until"`
		Holders        []holder
	}
	require.NoError(t, json.Unmarshal([]byte(i.run(t, "status", "--json", "job").out), &keys))
	assert.True(t, keys[0].Held)
	assert.True(t, keys[0].Finished)
	assert.WithinDuration(t, time.Now().Add(time.Hour), keys[0].KeptUntil, time.Minute)
	assert.Equal(t, []holder{{true}, {false}}, keys[0].Holders)
}

func TestRealServersRunStaysUntilItsHoldIsStored(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	proxies, nodes := behindProxies(t, servers)
	var errText bytes.Buffer
	c := redlockCommand(nodes, "copy", "run", "--ttl", "1m", "--min-hold", "1h", "job", "--", roletest.Program())
	c.Stderr = &errText
	stdin := startCopying(t, c)
	for _, p := range proxies {
		p.CutEachBefore()
	}
	require.NoError(t, stdin.Close())
	time.Sleep(2 * time.Second) // the outage
	for _, p := range proxies {
		p.Heal()
	}
	require.NoError(t, c.Wait())
	assert.Empty(t, errText.String())
	assert.Regexp(t, `ended, kept until .* 59m`, runRedlock(t, nodeList(servers), "", "status", "job").out)
}

func TestRunBringsItsHoldToANodeThatARivalBlocks(t *testing.T) {
	t.Parallel()
	servers, i := embedded(t, 3)
	require.NoError(t, servers[0].Set("job", "a rival's attempt"))
	c := redlockCommand(i.env["REDLOCK_NODES"], "copy",
		"run", "--ttl", "1m", "--node-timeout", "10s", "--min-hold", "1h", "job", "--", roletest.Program())
	require.NoError(t, startCopying(t, c).Close())
	time.Sleep(time.Second) // the rival is slow to undo its attempt
	servers[0].Del("job")
	require.NoError(t, c.Wait())
	assert.Greater(t, servers[0].TTL("job"), 50*time.Minute)
}
