package main

import (
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
)

func TestThePlannedFailoverDeclaresTheSuccessorOfARealSet(t *testing.T) {
	set, script := plannedFailover(t)
	successor := set.Servers()[1]
	script.Env = append(script.Env, "PREFIX=app:", "PRIMARY="+set.Primary().URL()+"/3", "REPLICAS="+successor.URL()+"/3")

	early := exec.CommandContext(t.Context(), script.Path)
	early.Env = slices.Concat(script.Env, []string{"LONGEST_TTL=5m"})
	output, err := early.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(output), "or fail over without LONGEST_TTL")

	for _, sentinel := range set.Sentinels() {
		c := client(t, sentinel.Addr())
		require.Eventually(t, func() bool {
			state := redis.NewMapStringStringCmd(t.Context(), "sentinel", "master", set.Options().MasterName)
			_ = c.Process(t.Context(), state) // an error leaves no time
			millis, _ := strconv.Atoi(state.Val()["role-reported-time"])
			return millis >= 5000 // a TTL of 1 s, 2 % rounded up, and 3 s
		}, roletest.Patience, 50*time.Millisecond)
	}
	script.Env = append(script.Env, "LONGEST_TTL=1")
	require.NoError(t, script.Run())

	// The TTL is longer than the script was told, so that the pause cannot end by itself.
	i := onNodes(strings.Replace(set.URL(), "?", "/3?", 1))
	got := i.run(t, "acquire", "job", "--ttl", "1h", "--prefix", "app:")
	require.Zero(t, got.status, got.err)
	require.Equal(t, cli.ExitNoQuorum, i.run(t, "acquire", "job", "--ttl", "1h").status, "another prefix is not declared")
}

func TestThePlannedFailoverDeclaresLastAndOnlyWithLongestTTL(t *testing.T) {
	t.Parallel()
	for _, shell := range []string{"sh", "bash"} {
		calls, output, err := upsetFailoverWith(t, []string{"LONGEST_TTL=20s", "PREFIX=app:"}, shell, "", "")
		require.NoError(t, err, output)
		assert.Regexp(t, `(?s)primary shutdown\n.*replica set app:redlock-greeting-intact bbbbbbbb\n$`, calls)
		assert.Equal(t, "replica: bbbbbbbb declared intact\n", output)
	}
	calls, err := upsetFailover(t, "sh", "", "")
	require.NoError(t, err)
	assert.NotRegexp(t, "info|sentinel master|intact", calls)
}

func TestThePlannedFailoverDeclaresNoSuccessorWithoutProof(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	const later = `printf '#!/bin/sh\necho %s\n' $(($(date +%s) + 20)) >date; chmod +x date`
	for _, c := range []struct{ step, upset, reason string }{
		{"replica info", "OFFSET2=7", "lacks a write"},
		{"replica info", "OFFSET2=", "lacks a write"},
		{"replica info", "ID2=cccccccc33", "has another history"},
		{"replica info", "exit 1", "none of REPLICAS answers"},
		{"shutdown", later, "may have run out"},
		{"shutdown", "exit 1", "stop PRIMARY yourself"},
		// A write arrives just before the pause. The replica reports it, but is promoted without it.
		{"role", `if grep -q pause calls && ! grep -q failover calls; then
			if [ "$1" = primary ]; then printf 'master\n8\n'; else printf 'slave\nhost\n1\nconnected\n8\n'; fi; exit
		fi`, "lacks a write"},
	} {
		calls, output, err := upsetFailoverWith(t, []string{"LONGEST_TTL=20"}, "sh", c.step, c.upset)
		assert.Error(t, err, "%+v", c)
		assert.Contains(t, output, c.reason, "%+v", c)
		assert.Contains(t, calls, "shutdown", "%+v", c)
		assert.NotContains(t, calls, "intact", "%+v", c)
	}
	_, output, err := upsetFailoverWith(t, []string{"LONGEST_TTL=20"}, "sh", "intact", "exit 1")
	assert.Error(t, err)
	assert.Contains(t, output, "has not stored its code")
}

func TestThePlannedFailoverRefusesBeforeItsPauseWhatItCouldNotDeclare(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	const cure, malformed = "wait 1 s, or fail over without LONGEST_TTL", "LONGEST_TTL takes a time"
	for _, c := range []struct{ ttl, step, upset, reason string }{
		{"20", "info", "UPTIME=23", cure},
		{"20s", "second", "ROLE_MILLIS=23999", cure},
		{"10m", "info", "UPTIME=614", cure},
		{"1h", "first", "ROLE_MILLIS=3674000", cure},
		{"20", "info", "FORMER_ID=", "does not tell its master_replid"},
		{"20", "info", "exit 1", "does not answer INFO"},
		{"20", "sentinel master", "exit 1", "does not answer SENTINEL MASTER"},
		{ttl: "0", reason: malformed},
		{ttl: "020", reason: malformed},
		{ttl: "-5", reason: malformed},
		{ttl: "1.5h", reason: malformed},
		{ttl: "1h30m", reason: malformed},
		{ttl: "500ms", reason: malformed},
		{ttl: "1d", reason: malformed},
		{ttl: "99999999999999999999h", reason: malformed},
	} {
		calls, output, err := upsetFailoverWith(t, []string{"LONGEST_TTL=" + c.ttl}, "sh", c.step, c.upset)
		assert.Error(t, err, "%+v", c)
		assert.Contains(t, output, c.reason, "%+v", c)
		assert.NotRegexp(t, "pause|failover", calls, "%+v", c)
	}
	_, output, err := upsetFailoverWith(t, []string{"LONGEST_TTL=10m", "UPTIME=615", "ROLE_MILLIS=615000"}, "sh", "", "")
	assert.NoError(t, err, output)
}
