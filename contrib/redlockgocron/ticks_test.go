package redlockgocron

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

var everyMinute = gocron.CronJob("* * * * *", false)

// alerts collects what the listeners of the package comment log.
type alerts struct {
	mu    sync.Mutex
	errs  []error
	ended int // runs and skips, also silent ones
}

func (a *alerts) listeners() gocron.SchedulerOption {
	return gocron.WithGlobalJobOptions(gocron.WithEventListeners(
		gocron.AfterJobRuns(func(uuid.UUID, string) { a.add(nil) }),
		gocron.AfterJobRunsWithError(func(_ uuid.UUID, _ string, err error) { a.add(err) }),
		gocron.AfterLockError(func(_ uuid.UUID, _ string, err error) {
			if errors.Is(err, redlock.ErrHeld) {
				err = nil
			}
			a.add(err)
		})))
}

func (a *alerts) add(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended++
	if err != nil {
		a.errs = append(a.errs, err)
	}
}

func (a *alerts) all() []error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.errs)
}

func (a *alerts) countEnded() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.ended
}

// threeInstances schedules job for every minute, with a minHold of half of that.
func threeInstances(t *testing.T, nodes redlocktest.Set, maxHold time.Duration, job func(context.Context) error) *alerts {
	var a alerts
	for range 3 {
		locker := NewLockerWithMaxHold(nodes.Locker(), ttl, 30*time.Second, maxHold)
		add(t, started(t, gocron.WithDistributedLocker(locker), a.listeners()), "report", everyMinute, locker.Task(job))
	}
	return &a
}

// read holds the job's key as a reader until the returned function is called.
func read(t *testing.T, locker *redlock.Locker) (leave func()) {
	t.Helper()
	lock, err := locker.Acquire(t.Context(), "report", ttl, redlock.Shared(), redlock.AutoRenew(), redlock.Wait(time.Minute))
	require.NoError(t, err)
	return func() { _ = lock.Release(t.Context()) }
}

// connected returns a redlock.Locker that has made its first contact.
func connected(t *testing.T, nodes redlocktest.Set) *redlock.Locker {
	t.Helper()
	locker := nodes.Locker()
	_, err := locker.Inspect(t.Context(), "report")
	require.NoError(t, err)
	return locker
}

func TestATickThatMeetsAReaderRunsOnceOrIsReported(t *testing.T) {
	for stays, want := range map[time.Duration]struct{ runs, alerts int }{3 * time.Second: {1, 0}, 20 * time.Second: {0, 3}} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			var r runs
			a := threeInstances(t, nodes, 0, r.job(0))
			time.AfterFunc(time.Minute+stays, read(t, nodes.Locker()))
			time.Sleep(90 * time.Second)
			require.Equal(t, want.runs, r.count())
			require.Len(t, a.all(), want.alerts)
			for _, err := range a.all() {
				require.ErrorIs(t, err, redlock.ErrNotAcquired)
				require.ErrorContains(t, err, "readers hold its key")
			}
		})
	}
}

func TestARefusalIsReportedIfNoHolderIsSeen(t *testing.T) {
	for want, afterRefusal := range map[string]func(redlocktest.Set){
		"no holder was found":   redlocktest.Set.Forget,
		"cannot tell who holds": redlocktest.Set.Hang,
		"without an expiry":     func(nodes redlocktest.Set) { nodes[0].Client().Set(context.Background(), "report", "data", 0) },
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 1)
			read(t, nodes.Locker())
			locker := NewLocker(connected(t, nodes), ttl, 0)
			nodes.Delay(20 * time.Millisecond)
			time.AfterFunc(15*time.Millisecond, func() { // the refusal is on its way back
				nodes.Delay(0)
				afterRefusal(nodes)
			})
			_, err := locker.Lock(t.Context(), "report")
			require.NotErrorIs(t, err, redlock.ErrHeld)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestATickRunsOnceAfterAPauseOfTheNodes(t *testing.T) {
	for _, n := range []int{1, 3} {
		for _, pause := range []time.Duration{150, 250, 460, 700, 950, 4000} {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, n)
				time.Sleep(58 * time.Second)
				var r runs
				a := threeInstances(t, nodes, 0, r.job(0))
				time.Sleep(2*time.Second - time.Millisecond)
				nodes.Hang()
				time.Sleep(pause * time.Millisecond)
				nodes.Resume()
				time.Sleep(10 * time.Second)
				require.Equal(t, 1, r.count(), "%d nodes, %d ms", n, pause)
				require.Empty(t, a.all(), "%d nodes, %d ms", n, pause)
			})
		}
	}
}

func TestATokenThatAnOutageLeftBehindDoesNotPassForARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		locker := NewLocker(connected(t, nodes), ttl, time.Minute)
		nodes.Fail("BUSY")
		time.AfterFunc(700*time.Millisecond, func() {
			nodes.Fail("")
			nodes[0].Client().Set(t.Context(), "report", "web1/AAAAAAAAAAAAAAAAAAAAAA", 400*time.Millisecond)
		})
		_, err := locker.Lock(t.Context(), "report")
		require.NoError(t, err)
	})
}

func TestTheLockOfAnotherLibraryCountsAsARun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "report", "redsync's value", 900*time.Millisecond).Err())
		_, err := NewLocker(nodes.Locker(), ttl, time.Hour).Lock(t.Context(), "report")
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestLockSkipsARunningJobWithoutWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, begun := redlocktest.Nodes(t, 3), time.Now()
		_, err := NewLocker(nodes.Locker(), ttl, time.Hour).Lock(t.Context(), "report")
		require.NoError(t, err)
		synctest.Wait()
		_, err = NewLocker(nodes.Locker(), ttl, time.Hour).Lock(t.Context(), "report")
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, time.Since(begun), 250*time.Millisecond)
	})
}

func TestRetriesEndWellWithinTheHold(t *testing.T) {
	for minHold, want := range map[time.Duration]time.Duration{
		0: 0, 400 * time.Millisecond: 100 * time.Millisecond, 8 * time.Second: 2 * time.Second, time.Hour: 10 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 1)
			locker, begun := NewLocker(connected(t, nodes), ttl, minHold), time.Now()
			nodes.Fail("OOM")
			_, err := locker.Lock(t.Context(), "report")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "OOM")
			const roundTrip = time.Millisecond // at most; the first attempt is never cut off
			require.WithinRange(t, time.Now(), begun.Add(want), begun.Add(want+roundTrip), "minHold %v", minHold)
		})
	}
}

func TestRetriesEndWithTheSchedulerOrTheLocker(t *testing.T) {
	for name, stop := range map[string]func(gocron.Scheduler, *redlock.Locker) error{
		"Shutdown": func(s gocron.Scheduler, _ *redlock.Locker) error { return s.Shutdown() },
		"Close":    func(_ gocron.Scheduler, l *redlock.Locker) error { return l.Close() },
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 1)
			read(t, nodes.Locker())
			client := nodes.Locker()
			var a alerts
			s := started(t, gocron.WithDistributedLocker(NewLocker(client, ttl, time.Hour)), a.listeners())
			add(t, s, "report", atOnce, gocron.NewTask(func() {}))
			time.Sleep(1100 * time.Millisecond)
			require.NoError(t, stop(s, client))
			time.Sleep(250 * time.Millisecond)
			require.Len(t, a.all(), 1, name)
		})
	}
}

func TestRetriesDoNotPushTheHoldIntoTheNextTick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		var r runs
		locker := NewLocker(nodes.Locker(), ttl, 59*time.Second)
		add(t, started(t, gocron.WithDistributedLocker(locker)), "report", everyMinute, locker.Task(r.job(0)))
		time.AfterFunc(65*time.Second, read(t, nodes.Locker()))
		time.Sleep(121 * time.Second)
		require.Equal(t, 2, r.count())
	})
}

func TestJobsWithOneNameRunOrAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r runs
		var a alerts
		locker := NewLocker(redlocktest.Nodes(t, 3).Locker(), ttl, 30*time.Second)
		s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
		bill := func(ctx context.Context, _ int) error { return r.job(0)(ctx) }
		for tenant := range 4 {
			_, err := s.NewJob(everyMinute, gocron.NewTask(bill, tenant))
			require.NoError(t, err)
		}
		time.Sleep(150 * time.Second)
		require.Equal(t, 2, r.count())
		require.Len(t, a.all(), 6)
		require.ErrorContains(t, a.all()[0], "several jobs have this name")

		require.NoError(t, s.Shutdown())
		synctest.Wait()
		require.Empty(t, locker.names.jobs)
	})
}

func TestOneJobIsNotTakenForTwoAfterRunNowAnUpdateOrARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r runs
		var a alerts
		locker := NewLocker(redlocktest.Nodes(t, 3).Locker(), ttl, 30*time.Second)
		s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
		task, name := locker.Task(r.job(0)), gocron.WithName("report")
		job, err := s.NewJob(everyMinute, task, name)
		require.NoError(t, err)
		runNow := func() {
			require.NoError(t, job.RunNow())
			time.Sleep(time.Second)
		}
		runNow()
		runNow()
		job, err = s.Update(job.ID(), everyMinute, task, name)
		require.NoError(t, err)
		runNow()
		require.NoError(t, s.StopJobs())
		s.Start()
		runNow()
		require.Empty(t, a.all())
		require.Equal(t, 4, a.countEnded())
		require.Equal(t, 1, r.count(), "RunNow counts as a tick")
	})
}

func TestMaxHoldEndsAHungRunAndLetsTheNextTickRun(t *testing.T) {
	for name, hang := range map[string]func(context.Context){
		"it stops with its ctx": func(ctx context.Context) { _ = new(runs).job(70 * time.Second)(ctx) },
		"it ignores its ctx":    func(context.Context) { time.Sleep(70 * time.Second) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var r runs
			a := threeInstances(t, redlocktest.Nodes(t, 3), 50*time.Second, func(ctx context.Context) error {
				_ = r.job(0)(ctx)
				if r.count() == 1 {
					hang(ctx)
				}
				return nil
			})
			time.Sleep(135 * time.Second)
			require.Equal(t, 2, r.count(), name)
			require.Len(t, a.all(), 1, name)
			require.ErrorIs(t, a.all()[0], redlock.ErrLost, name)
			require.ErrorContains(t, a.all()[0], "its MaxHold of 50s is over", name)
		})
	}
}

func TestWithoutMaxHoldATickThatMeetsThePreviousRunIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r runs
		a := threeInstances(t, redlocktest.Nodes(t, 3), 0, r.job(70*time.Second))
		time.Sleep(135 * time.Second)
		require.Equal(t, 1, r.count())
		require.Len(t, a.all(), 1)
		require.ErrorContains(t, a.all()[0], "previous run has lasted")
		require.ErrorContains(t, a.all()[0], "; limit runs with NewLockerWithMaxHold")
	})
}

func TestWithMaxHoldATickThatMeetsThePreviousRunNamesTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r runs
		a := threeInstances(t, redlocktest.Nodes(t, 3), 5*time.Minute, r.job(70*time.Second))
		time.Sleep(135 * time.Second)
		require.Len(t, a.all(), 1)
		require.Regexp(t, `previous run has lasted \S+; it may keep the key for 5m0s$`, a.all()[0].Error())
	})
}
