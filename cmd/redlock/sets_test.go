package main

import (
	"bytes"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// setPassword has the characters that mean something in a URL or in a list of nodes.
const setPassword = "s3cr&t=@#/, x"

// onSet returns the command for a Sentinel set or a Cluster.
func onSet(url, password, role string, args ...string) *exec.Cmd {
	c := redlockCommand(url, role, args...)
	c.Env = append(c.Env, "REDLOCK_USERNAME=locks", "REDLOCK_PASSWORD="+password)
	return c
}

func runOnSet(t *testing.T, url, password string, args ...string) (status int, output string) {
	t.Helper()
	c := onSet(url, password, "lockenv", args...)
	text, _ := c.CombinedOutput()
	assert.NotContains(t, string(text), password[:4], args)
	return c.ProcessState.ExitCode(), string(text)
}

// requireCommandsWork runs run, status and check. The keys should lie on different servers if there are several.
func requireCommandsWork(t *testing.T, url string, keys ...string) {
	t.Helper()
	for _, key := range keys {
		holder := onSet(url, setPassword, "copy", "run", key, "--", roletest.Program())
		stdin := startCopying(t, holder)
		defer func() {
			assert.NoError(t, stdin.Close())
			assert.NoError(t, holder.Wait())
		}()
	}
	status, output := runOnSet(t, url, setPassword, "run", keys[0], "--", roletest.Program())
	require.Equal(t, cli.ExitHeld, status, output)

	for range 2 {
		status, output = runOnSet(t, url, setPassword, "acquire", "odd}key", "--holders", "2", "--ttl", "1m")
		require.Zero(t, status, output)
	}
	_, output = runOnSet(t, url, setPassword, "status", "--json", "odd}key")
	require.Equal(t, 2, strings.Count(output, `"permit"`), output)

	_, output = runOnSet(t, url, setPassword, "status")
	for _, key := range append(keys, "odd}key") {
		require.Contains(t, output, key)
	}
	status, output = runOnSet(t, url, setPassword, "check")
	require.LessOrEqual(t, status, 1, output)
	require.NotContains(t, output, "CRITICAL")

	status, output = runOnSet(t, url, "wr0ng password", "run", "other", "--", roletest.Program())
	require.Equal(t, cli.ExitNoQuorum, status, output)
	require.Contains(t, output, "WRONGPASS")
}

func TestRealClusterIsUsedByItsURL(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	redistest.DemandLogin(t, cluster.Servers(), "locks", setPassword)
	requireCommandsWork(t, cluster.URL(), cluster.KeyOn(0, "job"), cluster.KeyOn(1, "job"), cluster.KeyOn(2, "job"))

	_, output := runOnSet(t, cluster.Servers()[0].URL(), setPassword, "run", cluster.KeyOn(1, "job"), "--", roletest.Program())
	require.Contains(t, output, "write redis+cluster://"+cluster.Servers()[1].Addr())
}

func TestRealStatusShowsAHealthyShardWhileAnotherPrimaryHangs(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	redistest.DemandLogin(t, cluster.Servers(), "locks", setPassword)
	url, key := cluster.URL(), cluster.KeyOn(0, "job")
	status, output := runOnSet(t, url, setPassword, "acquire", key, "--ttl", "5m")
	require.Zero(t, status, output)

	cluster.Servers()[1].PauseForTest(t)
	status, output = runOnSet(t, url, setPassword, "status", "--json", key)
	require.Zero(t, status, output)
	require.Contains(t, output, `"held": true`)
}

func TestRealSentinelSetIsUsedByItsURL(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	redistest.DemandLogin(t, set.Servers(), "locks", setPassword)
	requireCommandsWork(t, set.URL(), "job")

	set.Sentinels()[0].PauseForTest(t)
	status, output := runOnSet(t, set.URL(), setPassword, "run", "job", "--", roletest.Program())
	require.Zero(t, status, "a new program does without the first Sentinel: %s", output)
}

func TestRealJobSurvivesAHangOfThePrimaryAndOfItsSentinel(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	redistest.DemandLogin(t, set.Servers(), "locks", setPassword)
	job := func(role string, flags ...string) []string {
		return append(append([]string{"run", "--restart-guard", "brief", "--ttl", "1m"}, flags...), role, "--", roletest.Program())
	}
	var errText bytes.Buffer
	c := onSet(set.URL(), setPassword, "copy", job("job")...)
	c.Stderr = &errText
	stdin := startCopying(t, c)

	set.Hang()
	set.Promote()
	status, output := runOnSet(t, set.URL(), setPassword, job("other", "--wait", "10s")...)
	require.Zero(t, status, output)
	status, output = runOnSet(t, set.URL(), setPassword, job("job", "--wait", "3s")...)
	require.Equal(t, cli.ExitHeld, status, output)
	require.NoError(t, stdin.Close())
	require.NoError(t, c.Wait(), "the job has kept its lock, and has released it on the new primary: %s", &errText)
	status, output = runOnSet(t, set.URL(), setPassword, job("job")...)
	require.Zero(t, status, output)
}
