package api

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAJobRunsOnceWheneverItIsDueAroundARestartOrAFailover(t *testing.T) {
	for name, upset := range world.Upsets {
		for due := -5 * time.Second; due <= 30*time.Second; due += long.Size(5*time.Second, time.Second) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				instances := []*redlock.Locker{upset.Open(w), upset.Open(w), upset.Open(w)}
				time.AfterFunc(10*time.Second+time.Millisecond, func() { upset.Happen(w.Nodes[0]) })
				time.Sleep(10*time.Second + due)
				about, begun := fmt.Sprint(name, " ", due), time.Now()
				require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed), about)

				time.Sleep(10 * time.Second)
				require.Equal(t, outcome{}, tick(t.Context(), instances, "report", time.Hour, succeed), "a late start: %s", about)
				if due > 0 && due < 4*time.Second { // the first attempt has failed
					require.WithinDuration(t, begun.Add(hold), time.Now().Add(w.Nodes[0].TTL("report")), 300*time.Millisecond, about)
				}
			})
		}
	}
}

func TestAJobWaitsOutTheGuardOnlyWithinAQuarterOfItsHold(t *testing.T) {
	const s = time.Second
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		read(t, l, "read")
		read(t, l, "read too")
		world.Upsets["planned failover"].Happen(w.Nodes[0])
		var group sync.WaitGroup
		for key, test := range map[string]struct {
			hold, takes time.Duration
			want        error
		}{
			"short":    {20 * s, 5 * s, redlock.ErrNoQuorum},
			"too late": {80 * s, 10 * s, redlock.ErrNoQuorum},
			"in time":  {100 * s, 20 * s, nil},
			"read":     {100 * s, 25 * s, redlock.ErrNotAcquired},
			"read too": {time.Hour, 30 * s, redlock.ErrNotAcquired},
		} {
			group.Go(func() {
				begun := time.Now()
				assert.ErrorIs(t, l.TryDo(t.Context(), key, jobTTL, succeed, redlock.Scheduled(test.hold, 0)), test.want, key)
				assert.Equal(t, test.takes, time.Since(begun).Truncate(s), key)
			})
		}
		group.Wait()
	})
}

func TestALateStartSkipsAJobThatOnlyTheRemainingNodeRemembers(t *testing.T) {
	const ms, stillDown, back = time.Millisecond, time.Second, 6 * time.Second
	const settled = 10 * time.Second // an attempt no longer waits to see whether all nodes have restarted
	for _, c := range []struct {
		due, sinceCrash time.Duration
		want            outcome
	}{
		{time.Second, stillDown, outcome{}},
		{time.Second, back, outcome{}},
		{hold - 1200*ms, settled, outcome{}},
		{hold - 900*ms, settled, ranOnce}, // in the last second of a hold, the next run may be due
		{hold - 500*ms, stillDown, ranOnce},
		{hold - 500*ms, back, ranOnce},
	} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			first, late := connect(t, 1, w.OpenDefault), connect(t, 1, w.OpenDefault)
			require.Equal(t, ranOnce, tick(t.Context(), first, "report", time.Hour, succeed))
			require.NoError(t, first[0].Close())
			time.Sleep(c.due - c.sinceCrash)
			w.Nodes[0].Delay(10 * time.Millisecond)
			world.Upsets["restart"].Happen(w.Nodes[1])
			world.Upsets["restart"].Happen(w.Nodes[2])
			time.Sleep(c.sinceCrash)
			require.Equal(t, c.want, tick(t.Context(), late, "report", time.Hour, succeed), "%v, %v", c.due, c.sinceCrash)
		})
	}
}

func TestALateStartFindsTheHoldEvenIfTheRemainingNodeIsSilentAtFirst(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		first, late := connect(t, 1, w.OpenDefault), connect(t, 1, w.OpenDefault)
		require.Equal(t, ranOnce, tick(t.Context(), first, "report", time.Hour, succeed))
		require.NoError(t, first[0].Close())
		w.Nodes[1].RestartEmpty()
		w.Nodes[2].RestartEmpty()
		time.Sleep(3 * time.Second)
		w.Nodes[0].Mute()
		time.AfterFunc(5*time.Second, w.Nodes[0].Resume)
		require.Equal(t, outcome{}, tick(t.Context(), late, "report", time.Hour, succeed))
	})
}

func TestAFirstAttemptThatWaitsForAStartKeepsItsWholeHold(t *testing.T) {
	for _, minHold := range []time.Duration{time.Minute, time.Second} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			w.Nodes[0].RestartEmpty()
			require.NoError(t, w.OpenDefault(guardBrief).TryDo(t.Context(), "report", jobTTL, succeed, redlock.Scheduled(minHold, 0)))
			require.InDelta(t, minHold, w.Nodes[0].TTL("report"), float64(100*time.Millisecond))
		})
	}
}

func TestAJobThatRunsOutOfTimeDuringTheGuardSaysSo(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		world.Upsets["restart"].Happen(w.Nodes[0])
		err := l.TryDo(t.Context(), "report", jobTTL, succeed, redlock.Scheduled(22*time.Second, 0))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.Regexp(t, `no quorum for another (19|20)(\.\d)?s: .* only within a quarter of its hold$`, err.Error())
	})
}

func TestManyJobsSpreadTheirRetriesAndAllRun(t *testing.T) {
	long.Test(t)
	const jobs = 1000
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Refuse(fakenode.ErrRefused)
		var group sync.WaitGroup
		for i := range jobs {
			group.Go(func() {
				assert.NoError(t, l.TryDo(t.Context(), fmt.Sprint(i), jobTTL, succeed, redlock.Scheduled(hold, 0)))
			})
		}
		time.Sleep(2 * time.Second)
		before := l.Stats().Attempts
		time.Sleep(4 * time.Second)
		assert.Less(t, int(l.Stats().Attempts-before)/4, 1000, "attempts a second")
		w.Nodes[0].Refuse(nil)
		group.Wait()
	})
}

func TestAHoldThatOneNodeKeepsTooLongSkipsNoJobInAStall(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		instances := connect(t, 1, w.OpenDefault)
		w.Nodes[0].Store("report", wire.Released("web1", wire.NewToken("web1")), time.Minute)
		muteBriefly(w.Nodes[1])
		muteBriefly(w.Nodes[2])
		require.Equal(t, ranOnce, tick(t.Context(), instances, "report", time.Hour, succeed))
	})
}

func TestManyJobsRetryBeforeTheirDeadline(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Refuse(fakenode.ErrRefused)
		time.AfterFunc(100*time.Millisecond, func() { w.Nodes[0].Refuse(nil) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		var group sync.WaitGroup
		for i := range 600 {
			group.Go(func() { assert.NoError(t, l.TryDo(ctx, fmt.Sprint(i), jobTTL, succeed, redlock.Scheduled(hold, 0))) })
		}
		group.Wait()
	})
}

// runJobs starts n jobs at once, and checks that all of them run.
func runJobs(ctx context.Context, t *testing.T, l *redlock.Locker, n int, minHold time.Duration) {
	var group sync.WaitGroup
	var failed atomic.Int32
	for i := range n {
		group.Go(func() {
			if l.TryDo(ctx, fmt.Sprint("job", i), jobTTL, succeed, redlock.Scheduled(minHold, 0)) != nil {
				failed.Add(1)
			}
		})
	}
	group.Wait()
	require.Zero(t, failed.Load(), "jobs that ran nowhere")
}

func TestTheSpreadOfManyJobsCostsNoneItsLastRetry(t *testing.T) {
	long.Test(t)
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		jobs                    int
		hold, deadline, refusal time.Duration
	}{
		"a short hold":     {100, 3 * time.Second, time.Hour, 400 * ms},
		"a short deadline": {100, hold, 750 * ms, 400 * ms},
		"a long outage":    {1000, hold, time.Hour, 9700 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				l, f := w.OpenDefault(), w.Nodes[0]
				f.Fail(func(string) string { return "BUSY" })
				time.AfterFunc(c.refusal, func() { f.Fail(nil) })
				ctx, cancel := context.WithTimeout(t.Context(), c.deadline)
				defer cancel()
				runJobs(ctx, t, l, c.jobs, c.hold)
			})
		})
	}
}

func TestJobsThatHaveEndedDelayNoRetry(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, f := w.OpenDefault(), w.Nodes[0]
		refuseBriefly := func() {
			f.Fail(func(string) string { return "BUSY" })
			time.AfterFunc(100*time.Millisecond, func() { f.Fail(nil) })
		}
		refuseBriefly()
		runJobs(t.Context(), t, l, 200, hold)
		for i := range 5 {
			refuseBriefly()
			begun := time.Now()
			require.NoError(t, l.TryDo(t.Context(), fmt.Sprint("later", i), jobTTL, succeed, redlock.Scheduled(hold, 0)))
			require.InDelta(t, 250*time.Millisecond, time.Since(begun), float64(5*time.Millisecond))
		}
	})
}

func TestARetryThatWaitsForAStartDoesNotMoveTheEndOfTheHold(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, f := w.OpenDefault(), w.Nodes[0]
		f.Stop()
		time.AfterFunc(time.Second, f.StartEmpty)
		begun := time.Now()
		require.NoError(t, l.TryDo(t.Context(), "report", jobTTL, succeed, redlock.Scheduled(hold, 0)))
		require.Greater(t, time.Since(begun), 3*time.Second)
		require.WithinDuration(t, begun.Add(hold), time.Now().Add(f.TTL("report")), 100*time.Millisecond)
	})
}

func TestTheSpreadLeavesJobsMostOfTheirDeadlineForTheirWork(t *testing.T) {
	long.Test(t)
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, f := w.OpenDefault(), w.Nodes[0]
		f.Fail(func(string) string { return "BUSY" })
		time.AfterFunc(100*time.Millisecond, func() { f.Fail(nil) })
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		begun := time.Now()
		runJobs(ctx, t, l, 1000, hold)
		require.Less(t, time.Since(begun), 1300*time.Millisecond)
	})
}
