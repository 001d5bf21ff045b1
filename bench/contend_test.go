package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestContendingCallersAreAllServed(t *testing.T) {
	world.Run(t, 3, testContendingCallers)
}

func testContendingCallers(t *testing.T, w *world.World) {
	status, r, stderr := runJSON(t, t.Context(),
		"-nodes", virtualNodes(w), "-contend", "-c", "6", "-lockers", "3", "-d", "1s", "-hold=20ms")
	require.Equal(t, exitMeasured, status, stderr)
	require.Equal(t, 1, r.Inputs.Keys)
	require.Equal(t, 3, r.Inputs.Lockers)
	require.NotNil(t, r.Contention)
	c := r.Contention
	require.Positive(t, c.LeastGrants)
	require.LessOrEqual(t, c.LeastGrants, c.MostGrants)
	require.Positive(t, c.HandOver.Count)
	require.LessOrEqual(t, c.HandOver.Count, r.Locks())
	require.LessOrEqual(t, c.HandOver.P50, r.Results[result.Acquire].P50, "part of the wait")
	require.GreaterOrEqual(t, c.LongestWaitUs, r.Results[result.Acquire].Max)
	require.Empty(t, r.Failures)
	require.Zero(t, r.Results[result.Renew].Count)
}

func TestTheSlowestUnmarkedNodeSetsThePaceOfContendingCallers(t *testing.T) {
	for range 8 { // a random gate would be the right one now and then
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			for i, delay := range []time.Duration{1, 30, 2, 90, 60} {
				w.Nodes[i].Delay(delay * time.Millisecond)
			}
			list := strings.Replace(virtualNodes(w), w.Nodes[3].Addr, w.Nodes[3].Addr+"?gate=last", 1)
			status, r, stderr := runJSON(t, t.Context(), "-nodes", list, "-contend", "-c", "4", "-d", "1s")
			require.Equal(t, exitMeasured, status, stderr)
			require.Equal(t, w.Nodes[4].Addr, r.Contention.Gate)
			require.Greater(t, r.Contention.HandOver.P50, 55e3)
		})
	}
}

func TestStartedNodesTakeTheMark(t *testing.T) {
	t.Parallel()
	redistest.ForTest(t, 1) // skips where there is no server
	status, r, stderr := runJSON(t, t.Context(), "-rtt", "0s,9ms?gate=last,1ms", "-contend", "-d", "500ms", "-node-timeout", "1m")
	require.Contains(t, []int{exitMeasured, exitNothing}, status, stderr) // an overloaded machine may finish no cycle
	require.Equal(t, []bool{false, true, false}, []bool{r.Nodes[0].IsMarked(), r.Nodes[1].IsMarked(), r.Nodes[2].IsMarked()})
	require.Equal(t, r.Nodes[2].Node, r.Contention.Gate)
}
