package redlockgocron

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/redlocktest"
)

const (
	ttl = 20 * time.Second
	day = 24 * time.Hour
)

// started returns a running scheduler, which ends with the test.
func started(t *testing.T, options ...gocron.SchedulerOption) gocron.Scheduler {
	t.Helper()
	s, err := gocron.NewScheduler(append(options, gocron.WithLocation(time.UTC))...)
	require.NoError(t, err)
	s.Start()
	t.Cleanup(func() { _ = s.Shutdown() })
	return s
}

func add(t *testing.T, s gocron.Scheduler, name string, when gocron.JobDefinition, task gocron.Task) {
	t.Helper()
	_, err := s.NewJob(when, task, gocron.WithName(name))
	require.NoError(t, err)
}

func (r *runs) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.begun)
}

// taskMaker is a Locker or an Elector.
type taskMaker interface {
	Task(func(context.Context) error) gocron.Task
}

// adapters set up one instance of a service whose jobs run every minute.
var adapters = map[string]func(*testing.T, redlocktest.Set) (taskMaker, gocron.SchedulerOption){
	"Locker": func(_ *testing.T, nodes redlocktest.Set) (taskMaker, gocron.SchedulerOption) {
		l := NewLocker(nodes.Locker(unlogged), ttl, 30*time.Second)
		return l, gocron.WithDistributedLocker(l)
	},
	"Elector": func(t *testing.T, nodes redlocktest.Set) (taskMaker, gocron.SchedulerOption) {
		e := elector(t, nodes.Locker(unlogged))
		return e, gocron.WithDistributedElector(e)
	},
}

func TestDocumentedSchedulesRunOncePerPeriod(t *testing.T) {
	for name, when := range map[string]gocron.JobDefinition{
		"Locker": gocron.CronJob("* * * * *", false), "Elector": gocron.DurationJob(time.Minute),
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			var r runs
			for range 3 {
				adapter, option := adapters[name](t, nodes)
				add(t, started(t, option), "report", when, adapter.Task(r.job(time.Second)))
				time.Sleep(19 * time.Second)
			}
			time.Sleep(4 * time.Minute)
			require.Equal(t, 4, r.count(), name)
		})
	}
}

func TestAJobQueuedBehindAnotherRunsOnce(t *testing.T) {
	for name, queued := range map[string]time.Duration{"Locker": 29 * time.Second, "Elector": 50 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			time.Sleep(55 * time.Second)
			var slow, quick runs
			for range 2 {
				adapter, option := adapters[name](t, nodes)
				s := started(t, option, gocron.WithLimitConcurrentJobs(1, gocron.LimitModeWait))
				add(t, s, "slow", gocron.CronJob("0 * * * * *", true), adapter.Task(slow.job(queued)))
				add(t, s, "quick", gocron.CronJob("1 * * * * *", true), adapter.Task(quick.job(time.Second)))
			}
			time.Sleep(3 * time.Minute)
			require.Equal(t, 3, slow.count(), name)
			require.Equal(t, 3, quick.count(), name)
		})
	}
}

// startMachines starts five schedulers whose job is due in the minute after 0:01.
func startMachines(t *testing.T, nodes redlocktest.Set, hold time.Duration, random *rand.Rand, r *runs) (stop func()) {
	var stops []func()
	for range 5 {
		client := nodes.Locker(unlogged)
		locker := NewLocker(client, ttl, hold)
		s := started(t, gocron.WithDistributedLocker(locker))
		at := gocron.NewAtTimes(gocron.NewAtTime(0, 1, random.UintN(60)))
		add(t, s, "report", gocron.DailyJob(1, at), locker.Task(r.job(time.Second)))
		stops = append(stops, func() {
			_ = s.Shutdown()
			_ = client.Close()
		})
	}
	return func() {
		var all sync.WaitGroup
		for _, stop := range stops {
			all.Go(stop)
		}
		all.Wait()
	}
}

// runNights begins on new nodes, and restarts one empty each day: on odd days between the starts
// of the machines. Idle Lockers check their nodes, so days are cheap only if the machines do not stay up.
func runNights(t *testing.T, nights int, hold time.Duration, stayUp bool) {
	nodes, random := redlocktest.Nodes(t, 3), rand.New(rand.NewPCG(1, uint64(hold)))
	time.Sleep(59 * time.Second)
	nodes.RestartEmpty()
	var r runs
	for night := range nights {
		if night > 0 {
			time.Sleep(day - 2*time.Minute)
		}
		if night == 0 || !stayUp {
			stop := startMachines(t, nodes, hold, random, &r)
			if !stayUp {
				time.AfterFunc(70*time.Second, stop)
			}
		}
		within := day
		if night%2 == 1 {
			within = time.Minute
		}
		time.AfterFunc(time.Duration(random.Int64N(int64(within))), nodes[random.IntN(len(nodes))].RestartEmpty)
		time.Sleep(2 * time.Minute)
		require.Equal(t, night+1, r.count())
	}
	require.Empty(t, r.ended)
}

func TestThirtyNightsHaveThirtyRuns(t *testing.T) {
	for _, hold := range []time.Duration{5 * time.Minute, time.Hour, 12 * time.Hour, day - 5*time.Minute} {
		t.Run(hold.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { runNights(t, 30, hold, false) })
		})
	}
}

func TestMachinesThatStayUpRunOnceEachNight(t *testing.T) {
	if os.Getenv("REDLOCK_LONG_TESTS") != "1" {
		t.Skip("idle days are slow: set REDLOCK_LONG_TESTS=1")
	}
	synctest.Test(t, func(t *testing.T) { runNights(t, 2, day-5*time.Minute, true) })
}
