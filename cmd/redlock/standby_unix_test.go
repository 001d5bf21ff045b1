//go:build unix

package main

import (
	"bufio"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/cmd/redlock/internal/child/roletest"
	longtests "github.com/redlock-go/redlock/internal/test/long" // the package has a constant named long
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestStandbyOutlivesReloadSignalsAndTakesOver(t *testing.T) {
	longtests.Test(t)
	t.Parallel()
	servers, i := embedded(t, 1)
	node := servers[0]
	put(t, "job", token, time.Hour, node)
	c := redlockCommand(i.env["REDLOCK_NODES"], "", "run", "--wait", "forever", "job", "--", "sh", "-c", "sleep 0.5; echo ran")
	output := startWithOutput(t, c)
	awaitAttempts := func() {
		before := node.CommandCount()
		require.Eventually(t, func() bool { return node.CommandCount() > before+20 }, roletest.Patience, time.Millisecond)
	}
	awaitAttempts()
	for _, s := range []syscall.Signal{syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2} {
		require.NoError(t, c.Process.Signal(s))
	}
	awaitAttempts()
	node.Del("job")
	assert.Equal(t, "ran\n", roletest.ReadAll(t, output), "the signals are not saved for the command")
	assert.NoError(t, c.Wait())
}

func TestRealServersStandbyTellsWhyThereIsNoQuorum(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	require.NoError(t, client(t, servers[0].Addr()).Set(t.Context(), "held", token, time.Hour).Err())
	for _, s := range servers[1:] {
		require.NoError(t, client(t, s.Addr()).ConfigSet(t.Context(), "requirepass", "secret").Err())
	}
	var outputs []*bufio.Reader
	for _, line := range []string{"run free -- true", "run held -- true", "acquire held --ttl 1m"} {
		c := redlockCommand(nodeList(servers), "", slices.Insert(strings.Fields(line), 1, "--wait", "forever")...)
		c.Path = "/bin/sh"
		c.Args = append([]string{"sh", "-c", `exec "$0" "$@" 2>&1`}, c.Args...)
		outputs = append(outputs, startWithOutput(t, c))
	}
	for _, output := range outputs {
		assert.Regexp(t, "no quorum.*set REDLOCK_PASSWORD.*still trying", roletest.ReadLine(t, output))
	}
}
