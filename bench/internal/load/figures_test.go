package load

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/redlocktest"
)

// measured runs a load in virtual time on three nodes that are 5 ms away, so its figures are exact.
// faults starts when the warm-up ends.
func measured(t *testing.T, faults func(redlocktest.Set), args ...string) (r *result.Result) {
	t.Helper()
	s, err := settings.Parse(args)
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		lockers := []*redlock.Locker{nodes.Locker()}
		require.NoError(t, new(guardPause).await(t.Context(), lockers, s))
		nodes.Delay(5 * time.Millisecond)
		l := newLoad(t.Context(), lockers, newVotes(nil, ""), s)
		time.AfterFunc(time.Until(l.From), func() { faults(nodes) })
		l.Run(t.Context())
		r = l.Result(s, "embedded", make([]result.Node, len(nodes)), false)
	})
	return r
}

func noFaults(redlocktest.Set) {}

func TestHoldCountsForTheCycleOnly(t *testing.T) {
	r := measured(t, noFaults, "-d", "200ms", "-hold", "20ms")
	for op, micros := range map[result.Operation]float64{result.Acquire: 5e3, result.Renew: 5e3, result.Release: 5e3, result.Cycle: 35e3} {
		require.InEpsilon(t, micros, r.Results[op].P50, 0.1, op)
	}
}

// One caller with three round trips for each cycle manages about 65 of 90 starts a second.
func TestBacklogCountsFromTheSchedule(t *testing.T) {
	r := measured(t, noFaults, "-rate", "90", "-d", "1s", "-c", "1")
	require.EqualValues(t, 90, r.Schedule.Scheduled)
	require.EqualValues(t, 90, r.Locks()+r.Schedule.NotStarted)
	require.Positive(t, r.Schedule.Late)
	require.Greater(t, r.Results[result.Acquire].P50, 100e3, "mostly the time before it began")
	require.Greater(t, r.Schedule.AllBusy, r.Schedule.Late)
	require.InEpsilon(t, 5e3, r.Results[result.Release].P50, 0.1, "from its own start")
	require.EqualValues(t, 9, r.Timeline[9].Failed, "not started")
}

func TestTheBacklogOfTheWarmUpLeavesTimeToMeasure(t *testing.T) {
	r := measured(t, noFaults, "-rate", "5000", "-d", "1s", "-c", "1")
	require.InDelta(t, 66, r.Locks(), 3)
	require.EqualValues(t, 5000, r.Locks()+r.Schedule.NotStarted)
}

func TestCallsThatLastFromTheWarmUpIntoTheRunAreCounted(t *testing.T) {
	r := measured(t, noFaults, "-contend", "-c", "16", "-hold", "500ms", "-wait", "4s", "-d", "1s")
	require.EqualValues(t, 8, r.FailedCalls(), "their first waits")
	require.InEpsilon(t, 4e6, r.Contention.LongestWaitUs, 0.05)

	r = measured(t, redlocktest.Set.Forget, "-hold", "2s", "-d", "1s")
	require.EqualValues(t, 1, r.FailedCalls(), "the release of the warm-up's lock")
}

func TestOutageAppearsInTheRightPiecesOfTheTimeLine(t *testing.T) {
	r := measured(t, func(nodes redlocktest.Set) {
		for _, hung := range []redlocktest.Set{nodes[:1], nodes[:2]} { // from 0.5 s and from 1.5 s
			time.Sleep(499 * time.Millisecond)
			hung.Hang()
			time.Sleep(501 * time.Millisecond)
			hung.Resume()
		}
	}, "-rate", "50", "-d", "3s", "-wait", "250ms")
	require.Len(t, r.Timeline, 30)
	for i, m := range r.Timeline {
		require.EqualValues(t, 5, m.Acquired+m.Failed, "piece %d has all its starts", i)
		switch {
		case i < 15 || i >= 25:
			require.Zero(t, m.Failed, "piece %d has a quorum", i)
			require.InEpsilon(t, 5e3, m.Max, 0.1, "piece %d", i)
		case i < 17:
			require.Zero(t, m.Acquired, "piece %d gives up before the nodes go on", i)
		}
	}
	require.Greater(t, r.Timeline[19].Max, 100e3, "it waits until the nodes go on")
	require.GreaterOrEqual(t, r.Results[result.Acquire].Max, r.Timeline[19].Max*0.98)
}

func stallFor(d time.Duration) func(redlocktest.Set) {
	return func(nodes redlocktest.Set) {
		time.Sleep(500 * time.Millisecond)
		nodes.Hang()
		time.Sleep(d)
		nodes.Resume()
	}
}

func TestCallsThatFailInAStallCountAsTimedOut(t *testing.T) {
	r := measured(t, stallFor(600*time.Millisecond), "-rate", "50", "-d", "3s", "-wait", "0s")
	require.Positive(t, r.TimedOutCalls())
	require.Equal(t, r.FailedCalls(), r.TimedOutCalls())

	r = measured(t, func(nodes redlocktest.Set) { nodes[:1].Hang() }, "-d", "1s", "-c", "4", "-keys", "1")
	require.Positive(t, r.FailedCalls())
	require.Zero(t, r.TimedOutCalls(), "the key was held")
}

func TestTheLongestCallWaitedForTheNodesAlone(t *testing.T) {
	require.InDelta(t, 150e3, measured(t, stallFor(150*time.Millisecond), "-rate", "50", "-d", "1s").LongestCallUs, 10e3)
	require.Zero(t, measured(t, noFaults, "-rate", "90", "-d", "1s", "-c", "1").LongestCallUs, "a backlog")
	require.Zero(t, measured(t, noFaults, "-rate", "20", "-d", "1s", "-keys", "1", "-hold", "200ms").LongestCallUs, "a queue")
}
