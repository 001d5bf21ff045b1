package main

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// pauseLine matches all that a command says while it waits for nodes that have just started.
const pauseLine = `^redlock: new locks must wait [\dms]+, until Redis has run .*only in tests.* --restart-guard off\n$`

func TestRealServersThatHaveJustStartedGrantLocksAfterAPause(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	nodes, job := nodeList(redistest.FreshForTest(t, 3)), roletest.Program()
	var running sync.WaitGroup
	defer running.Wait()
	for _, test := range []struct {
		args      []string
		out, said string
	}{
		{[]string{"acquire", "script"}, "^REDLOCK_KEY=", pauseLine},
		{[]string{"acquire", "--json", "--wait", "100ms", "parsed"}, `(?s)^\{.*"token".*\}\n$`, pauseLine},
		{[]string{"run", "plain", "--", job}, "REDLOCK_TOKEN", pauseLine},
		{[]string{"run", "--exit-held", "0", "--min-hold", "5m", "nightly", "--", job}, "REDLOCK_TOKEN", "^$"},
	} {
		running.Go(func() {
			got := runRedlock(t, nodes, "lockenv", slices.Insert(test.args, 1, "--ttl", "10s")...)
			assert.Zero(t, got.status, test.args)
			assert.Regexp(t, test.said, got.err, test.args)
			assert.Regexp(t, test.out, got.out, test.args)
		})
	}
	got := runRedlock(t, nodes, "lockenv", "run", "--restart-guard", "strict", "--min-hold", "10m", "report", "--", job)
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `no quorum for another (9|10)m(\d+s)? \(needs 2 of 3 nodes\): .*may have forgotten keys`, got.err)
}

func TestRealServersAPauseIsToldAtOnceAndCtrlCEndsIt(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("no process can send an interrupt to one other")
	}
	t.Parallel()
	nodes := nodeList(redistest.FreshForTest(t, 1))
	for _, args := range [][]string{{"run", "--ttl", "1m", "job", "--", roletest.Program()}, {"acquire", "--ttl", "1m", "job"}} {
		c := redlockCommand(nodes, "lockenv", args...)
		pipe, err := c.StderrPipe()
		require.NoError(t, err)
		output, messages := startWithOutput(t, c), bufio.NewReader(pipe)
		assert.Regexp(t, pauseLine, roletest.ReadLine(t, messages), args)
		require.NoError(t, c.Process.Signal(syscall.SIGINT))
		rest, err := io.ReadAll(io.MultiReader(output, messages))
		require.NoError(t, err)
		assert.Empty(t, string(rest), args)
		assert.Error(t, c.Wait(), args)
	}
}

func TestRealServersAcquireNamesTheWaysThroughALongPause(t *testing.T) {
	t.Parallel()
	got := runRedlock(t, nodeList(redistest.FreshForTest(t, 1)), "", "acquire", "job", "--ttl", "5m")
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `^redlock: .*ends by itself; if you know .* end it with redlock intact [0-9a-f]{8} - .* second holder\); `+
		`--wait forever waits for its end\n$`, got.err)
}

func TestRealServersRunKeepsItsLockThroughARestart(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	var errText bytes.Buffer
	c := redlockCommand(nodeList(servers), "copy", "run", "job", "--", roletest.Program())
	c.Stderr = &errText
	stdin := startCopying(t, c)
	require.NoError(t, errors.Join(servers[0].Kill(), servers[0].RestartEmpty()))
	got := runRedlock(t, nodeList(servers), "lockenv", "run", "--ttl", shortTTL.String(), "job", "--", roletest.Program())
	assert.Equal(t, cli.ExitHeld, got.status, got.err)
	require.NoError(t, stdin.Close())
	assert.NoError(t, c.Wait())
	assert.Empty(t, errText.String())
}
