package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// under returns a function that runs redlock with these variables, as a command under other locks would.
func under(t *testing.T, nodes string, variables ...string) func(line string, command ...string) (int, string) {
	return func(line string, command ...string) (int, string) {
		c := redlockCommand(nodes, "lockenv", append(strings.Fields(line), command...)...)
		c.Env = append(c.Env, variables...)
		output, _ := c.CombinedOutput() // the status tells
		require.NotNil(t, c.ProcessState, "not started")
		return c.ProcessState.ExitCode(), string(output)
	}
}

func TestRealServersAReaderInsideAReaderDoesNotWaitForAWriter(t *testing.T) {
	t.Parallel()
	nodes := nodeList(redistest.ForTest(t, 3))
	i := invocation{env: map[string]string{"REDLOCK_NODES": nodes}}
	outer := i.read(t, "web1", "5m")
	startWithOutput(t, redlockCommand(nodes, "exit", "run", "--wait", "forever", "db", "--", roletest.Program(), "0"))
	require.Eventually(t, func() bool {
		status, _ := under(t, nodes)("run -s db --", roletest.Program())
		return status == cli.ExitHeld
	}, roletest.Patience, time.Millisecond)

	for _, variables := range [][]string{
		{"REDLOCK_TOKEN=" + outer},
		{"REDLOCK_TOKEN=" + token, "REDLOCK_OUTER_TOKENS=" + token + " " + outer}, // other keys were locked in between
	} {
		inner := under(t, nodes, variables...)
		for _, line := range []string{"run -s db --", "run -s --wait 1m db --"} {
			status, output := inner(line, roletest.Program())
			assert.Zero(t, status, output)
			assert.Regexp(t, "REDLOCK_OUTER_TOKENS true .*"+outer, output)
		}
		status, output := inner("acquire -s --ttl 1m db")
		assert.Zero(t, status, output)
	}

	status, output := under(t, nodes, "REDLOCK_TOKEN="+wire.ReaderToken(wire.NewToken("ended")))("run -s db --", roletest.Program())
	assert.Equal(t, cli.ExitHeld, status, "a reader that has ended lets nobody in: %s", output)
}

func TestACommandThatWouldWaitForItsOuterLockIsNotAdvisedToWait(t *testing.T) {
	servers, i := embedded(t, 1)
	put(t, "job", token, time.Hour, servers...)
	for line, outer := range map[string]string{
		"run job --": token, "run -s job --": token, "run -E 0 job --": token, "run db --": i.read(t, "web1", "1h"),
	} {
		_, output := under(t, i.env["REDLOCK_NODES"], "REDLOCK_TOKEN="+outer)(line, roletest.Program())
		assert.Contains(t, output, "would wait for itself", line)
		assert.NotContains(t, output, "--wait forever", line)
	}
}
