package main

import (
	"bytes"
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersThatHaveJustStartedRefuseOnlyUnderTheStrictGuard(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	nodes, job := nodeList(redistest.FreshForTest(t, 3)), roletest.Program()
	var running sync.WaitGroup
	defer running.Wait()
	for _, args := range [][]string{
		{"acquire", "script", "--ttl", "1m"},
		{"run", "plain", "--", job},
		{"run", "--wait", "100ms", "impatient", "--", job},
		{"run", "--exit-held", "0", "scheduled", "--", job},
		{"run", "--exit-held", "0", "--min-hold", "12h", "nightly", "--", job},
	} {
		running.Go(func() {
			got := runRedlock(t, nodes, "lockenv", args...)
			assert.Zero(t, got.status, args)
			assert.Empty(t, got.err, args)
			assert.Contains(t, got.out, "REDLOCK_TOKEN", args)
		})
	}
	got := runRedlock(t, nodes, "lockenv", "run", "--restart-guard", "strict", "--min-hold", "10m", "report", "--", job)
	assert.Equal(t, cli.ExitNoQuorum, got.status)
	assert.Regexp(t, `no quorum for (9|10)m\d+s \(needs 2 of 3 nodes\): .*may have forgotten keys`, got.err)
}

func TestRealServersRunKeepsItsLockThroughARestart(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	var errText bytes.Buffer
	c := redlockCommand(nodeList(servers), "copy", "run", "job", "--", roletest.Program())
	c.Stderr = &errText
	stdin := startCopying(t, c)
	require.NoError(t, errors.Join(servers[0].Kill(), servers[0].RestartEmpty()))
	got := runRedlock(t, nodeList(servers), "lockenv", "run", "job", "--", roletest.Program())
	assert.Equal(t, cli.ExitHeld, got.status, got.err)
	require.NoError(t, stdin.Close())
	assert.NoError(t, c.Wait())
	assert.Empty(t, errText.String())
}
