package main

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/tempfile"
)

func freshNodes(t *testing.T, n int) string {
	t.Helper()
	return strings.Join(redistest.URLs(redistest.FreshForTest(t, n)), ",")
}

// The wait is longer than this run, and would leave time for one cycle only.
// Not parallel: if the start takes 2 s, the rest of the wait is too short to be told.
func TestTheWaitForNewNodesIsToldOnceAndNotMeasured(t *testing.T) {
	long.Test(t)
	status, r, stderr := runJSON(t, t.Context(), "-nodes", freshNodes(t, 3), "-ttl", "4s", "-d", "1s", "-contend", "-c", "2", "-lockers", "2")
	require.Equal(t, exitMeasured, status, stderr)
	require.Regexp(t, `^bench: waiting [3-6]s before measuring, .*\n$`, stderr)
	require.Greater(t, r.Locks(), int64(2))
	require.Zero(t, r.FailedCalls())
	require.Less(t, r.MeasuredMs, 3000.0)
	for _, n := range r.Nodes {
		require.Nil(t, n.Withheld)
	}
}

// interrupter is a standard error whose reader presses Ctrl-C at the first line.
type interrupter struct {
	bytes.Buffer
	interrupt func()
}

func (i *interrupter) Write(p []byte) (int, error) {
	i.interrupt()
	return i.Buffer.Write(p)
}

func TestTheWaitForNewNodesIsToldAtItsStartAndCanBeInterrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	stderr := &interrupter{interrupt: cancel}
	c := &command{stdout: new(bytes.Buffer), stderr: stderr, options: []redlock.Option{patient}}
	status := c.run(ctx, []string{"-nodes", freshNodes(t, 1), "-ttl", "50s"})
	require.Equal(t, exitInterrupted, status, stderr.String())
	require.Regexp(t, `^bench: waiting [45]\ds before measuring, until the nodes have run for a ttl: .*\nbench: interrupted .*\n$`, stderr.String())
}

func TestAPauseTooLongToWaitForFailsWithoutMeasuring(t *testing.T) {
	t.Parallel()
	list := freshNodes(t, 3)
	for _, c := range []struct {
		args        []string
		limit, cure string
	}{
		{[]string{"-ttl", "5m"}, "ttl of 5m", "give a shorter -ttl"},
		{[]string{"-ttl", "5m", "-sweep", "callers"}, "ttl of 5m", "give a shorter -ttl"},
		{[]string{"-config", tempfile.With(t, "max-ttl: 1h\n")}, "max-ttl of 1h", "lower max-ttl"},
		{[]string{"-ttl", "50s", "-config", tempfile.With(t, "restart-guard: strict\n")}, "ttl of 50s", "give a shorter -ttl"},
	} {
		status, stdout, stderr := runFor(t, t.Context(), append(c.args, "-nodes", list)...)
		require.Equal(t, exitNothing, status, stderr)
		require.Empty(t, stdout)
		require.Regexp(t, "^bench: cannot measure yet, because no node votes before it has run for the "+c.limit+
			": .*its vote counts in .*; run bench again then, or "+c.cure+"\n$", stderr)
	}
}

func TestStartedNodesNeedNoWaitUntilAFaultRestartsThem(t *testing.T) {
	long.Test(t)
	t.Parallel()
	redistest.ForTest(t, 1) // skips where there is none
	status, r, stderr := runJSON(t, t.Context(), "-spawn", "1", "-ttl", "5m", "-d", "4s", "-rate", "20", "-wait", "1ms",
		"-fault", "kill:0@500ms,restart:0@600ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.NotContains(t, stderr, "before measuring")
	require.NotNil(t, r.Nodes[0].Withheld)
	require.True(t, r.Nodes[0].Withheld.AtEnd)
	for _, m := range r.Timeline[len(r.Timeline)*3/4:] {
		require.Zero(t, m.Acquired, "more than 2 s after the restart")
	}
}
