package redlockgocron

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAJobRunsOnceWheneverItIsDueAroundARestartOrAFailover(t *testing.T) {
	for name, upset := range world.Upsets {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var a alerts
			var runs [36]atomic.Int32 // of a job for each second, from 5 s before the upset
			first := time.Now().Add(time.Minute)
			time.AfterFunc(time.Until(first)+5001*time.Millisecond, func() { upset.Happen(w.Nodes[0]) })
			for range 3 {
				locker := NewLockerWithMaxHold(upset.Open(w, unlogged), 20*time.Second, 5*time.Minute, time.Hour)
				s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
				for i := range runs {
					due := gocron.OneTimeJobStartDateTime(first.Add(time.Duration(i) * time.Second))
					add(t, s, fmt.Sprint("job ", i), gocron.OneTimeJob(due), locker.Task(func(context.Context) error {
						runs[i].Add(1)
						return nil
					}))
				}
			}
			time.Sleep(3 * time.Minute)
			require.Empty(t, a.all(), name)
			for i := range runs {
				require.EqualValues(t, 1, runs[i].Load(), "%s, job %d", name, i)
			}
		})
	}
}

func TestARunOnANewServerIsDelayedOrReportedDependingOnItsHold(t *testing.T) {
	for hold, want := range map[time.Duration]int{5 * ttl: 1, ttl: 0} {
		synctest.Test(t, func(t *testing.T) {
			var r runs
			var a alerts
			nodes := redlocktest.Nodes(t, 1)
			nodes.RestartEmpty()
			locker := NewLocker(nodes.Locker(unlogged), ttl, hold)
			add(t, started(t, gocron.WithDistributedLocker(locker), a.listeners()), "report", atOnce, locker.Task(r.job(0)))
			time.Sleep(2 * ttl)
			require.Equal(t, want, r.count(), hold)
			require.Len(t, a.all(), 1-want, hold)
			for _, err := range a.all() {
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
			}
		})
	}
}

func TestJobsWithOneNameAreReportedAfterAMajorityHasRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r runs
		var a alerts
		nodes := redlocktest.Nodes(t, 3)
		locker := NewLocker(nodes.Locker(unlogged), ttl, 5*time.Minute)
		s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
		for _, when := range []string{"1 0 * * *", "2 0 * * *"} {
			add(t, s, "bill", gocron.CronJob("CRON_TZ=UTC "+when, false), locker.Task(r.job(0)))
		}
		time.AfterFunc(2*time.Minute-time.Second, nodes[1:].RestartEmpty)
		time.Sleep(5 * time.Minute)
		require.Equal(t, 1, r.count())
		require.Len(t, a.all(), 1)
		require.ErrorContains(t, a.all()[0], "several jobs have this name")
	})
}
