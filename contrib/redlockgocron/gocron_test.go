package redlockgocron

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

// runs counts the runs of a job, and finds two at a time.
type runs struct {
	mu       sync.Mutex
	active   int
	together bool
	begun    []time.Time
	ended    []error // why the ctx of a run ended, if it did
}

// job works for d, or until its ctx ends.
func (r *runs) job(d time.Duration) func(ctx context.Context) error {
	return func(ctx context.Context) error {
		r.mu.Lock()
		r.active++
		r.together = r.together || r.active > 1
		r.begun = append(r.begun, time.Now())
		r.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.active--
		if ctx.Err() != nil {
			r.ended = append(r.ended, context.Cause(ctx))
		}
		return ctx.Err()
	}
}

// schedule starts a scheduler whose job runs every minute, first after some delay.
func schedule(t *testing.T, delay time.Duration, task gocron.Task, options ...gocron.SchedulerOption) gocron.Scheduler {
	t.Helper()
	s, err := gocron.NewScheduler(options...)
	require.NoError(t, err)
	_, err = s.NewJob(gocron.DurationJob(time.Minute), task, gocron.WithName("report"),
		gocron.WithStartAt(gocron.WithStartDateTime(time.Now().Add(delay+time.Minute))))
	require.NoError(t, err)
	s.Start()
	return s
}

func TestATickRunsOnOneOfFiveSchedulersThoughANodeStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var r runs
		for i := range 5 {
			locker := NewLocker(nodes.Locker(), 10*time.Second, 5*time.Second)
			task := locker.Task(r.job(100 * time.Millisecond))
			s := schedule(t, time.Duration(i)*300*time.Millisecond, task, gocron.WithDistributedLocker(locker))
			defer func() { _ = s.Shutdown() }()
		}
		time.Sleep(5*time.Minute + 50*time.Millisecond)
		r.mu.Lock()
		require.Equal(t, 1, r.active, "in the middle of a run")
		r.mu.Unlock()
		nodes[0].Stop()
		time.Sleep(5*time.Minute + 30*time.Second)
		require.Len(t, r.begun, 10, "ten minutes")
		require.Empty(t, r.ended)
		require.False(t, r.together)
	})
}

func TestWithoutLeastHoldTheKeyIsFreeAfterTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := NewLocker(redlocktest.Nodes(t, 3).Locker(), 10*time.Second, 0)
		for range 2 {
			lock, err := locker.Lock(t.Context(), "report")
			require.NoError(t, err)
			_, err = locker.Lock(t.Context(), "report")
			require.ErrorIs(t, err, redlock.ErrHeld)
			require.NoError(t, lock.Unlock(t.Context()))
		}
		require.Empty(t, locker.held)
	})
}

func TestTheCtxOfAJobEndsWithItsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var r runs
		locker := NewLocker(nodes.Locker(), 10*time.Second, 0)
		s := schedule(t, 0, locker.Task(r.job(30*time.Second)), gocron.WithDistributedLocker(locker))
		defer func() { _ = s.Shutdown() }()
		time.Sleep(70 * time.Second)
		nodes[:2].Hang()
		time.Sleep(15 * time.Second)
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Len(t, r.ended, 1)
		require.ErrorIs(t, r.ended[0], redlock.ErrLost)
	})
}

func TestElectorRunsJobsOnTheLeaderAndOnTheNextOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var r [5]runs
		var electors [5]*Elector
		for i := range electors {
			electors[i] = NewElector(nodes.Locker(), "scheduler", 10*time.Second)
			task := electors[i].Task(r[i].job(100 * time.Millisecond))
			s := schedule(t, time.Duration(i)*300*time.Millisecond, task, gocron.WithDistributedElector(electors[i]))
			defer func() {
				_ = s.Shutdown()
				require.NoError(t, electors[i].Close())
			}()
			time.Sleep(10 * time.Millisecond)
		}
		require.NoError(t, electors[0].IsLeader(t.Context()))
		require.ErrorIs(t, electors[1].IsLeader(t.Context()), ErrNotLeader)
		time.Sleep(5*time.Minute + 30*time.Second)
		nodes[2].Stop()
		require.Len(t, r[0].begun, 5)
		require.NoError(t, electors[0].Close())
		time.Sleep(5 * time.Minute)
		require.Len(t, r[0].begun, 5)
		require.ElementsMatch(t, []int{5, 0, 0, 0}, []int{r[1].count(), r[2].count(), r[3].count(), r[4].count()})
	})
}

func TestElectorTellsWhyThereIsNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewElector(redlocktest.Nodes(t, 1).Locker(), "scheduler", time.Nanosecond)
		synctest.Wait()
		require.ErrorContains(t, e.IsLeader(t.Context()), "ttl")
		require.ErrorContains(t, e.Close(), "ttl")
	})
}

func TestAJobThatPanicsFreesItsKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		locker := NewLocker(nodes.Locker(), 10*time.Second, 0)
		var panics atomic.Int32
		listener := gocron.AfterJobRunsWithPanic(func(uuid.UUID, string, any) { panics.Add(1) })
		task := locker.Task(func(context.Context) error { panic("a bug") })
		s := schedule(t, 0, task, gocron.WithDistributedLocker(locker),
			gocron.WithGlobalJobOptions(gocron.WithEventListeners(listener)))
		defer func() { _ = s.Shutdown() }()
		time.Sleep(3*time.Minute + time.Second)
		require.EqualValues(t, 3, panics.Load())
		require.Empty(t, nodes[0].Value("report"))
		require.Empty(t, locker.held)
	})
}

func TestAJobMayRunLongerThanItsTTLAndItsPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var r runs
		for i := range 2 {
			locker := NewLocker(nodes.Locker(), 10*time.Second, time.Second)
			task := locker.Task(r.job(150 * time.Second))
			s := schedule(t, time.Duration(i)*100*time.Millisecond, task, gocron.WithDistributedLocker(locker))
			defer func() { _ = s.Shutdown() }()
		}
		time.Sleep(9*time.Minute + 45*time.Second) // none runs then: gocron waits for jobs without letting time pass
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Len(t, r.begun, 3, "each third minute")
		require.False(t, r.together)
		require.Empty(t, r.ended)
	})
}

func TestAJobWithoutANameIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := NewLocker(redlocktest.Nodes(t, 3).Locker(), 10*time.Second, 0)
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
		require.NoError(t, err)
		defer func() { _ = s.Shutdown() }()
		job, err := s.NewJob(gocron.DurationJob(time.Minute), locker.Task(func(context.Context) error { return nil }))
		require.NoError(t, err)
		_, err = locker.Lock(t.Context(), job.Name())
		require.ErrorIs(t, err, ErrNoName)
	})
}

func TestAnOutageSkipsTicksAndNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var r runs
		locker := NewLocker(nodes.Locker(), 10*time.Second, 0)
		s := schedule(t, 0, locker.Task(r.job(time.Second)), gocron.WithDistributedLocker(locker))
		defer func() { _ = s.Shutdown() }()
		time.Sleep(90 * time.Second)
		nodes.Stop()
		time.Sleep(2 * time.Minute)
		nodes.Start()
		time.Sleep(2 * time.Minute)
		r.mu.Lock()
		defer r.mu.Unlock()
		require.Len(t, r.begun, 3, "minutes 1, 4 and 5")
	})
}

func TestUnlockFailsOnlyIfTheLockEndedDuringTheJob(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(redlocktest.Set)
		lasts time.Duration
		want  error
	}{
		"the release finds no quorum": {redlocktest.Set.Stop, time.Second, nil},
		"the release finds no key":    {redlocktest.Set.Forget, time.Second, redlock.ErrLost},
		"the job outlasts the lock":   {redlocktest.Set.Stop, 11 * time.Second, redlock.ErrLost},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, 3)
				lock, err := NewLocker(nodes.Locker(), 10*time.Second, 0).Lock(t.Context(), "report")
				require.NoError(t, err)
				synctest.Wait()
				c.fault(nodes)
				time.Sleep(c.lasts)
				require.ErrorIs(t, lock.Unlock(t.Context()), c.want)
			})
		})
	}
}
