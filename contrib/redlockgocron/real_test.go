package redlockgocron

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestRealServersOneOfWhichIsKilledRunAJobOnceAtATime(t *testing.T) {
	servers := redistest.ForTest(t, 3)
	var r runs
	for range 5 {
		nodes, err := redlock.Open(redistest.URLs(servers))
		require.NoError(t, err)
		defer nodes.Close()
		locker := NewLocker(nodes, 10*time.Second, 100*time.Millisecond)
		s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
		require.NoError(t, err)
		defer func() { _ = s.Shutdown() }()
		task := locker.Task(r.job(50 * time.Millisecond))
		_, err = s.NewJob(gocron.DurationJob(200*time.Millisecond), task, gocron.WithName("report"))
		require.NoError(t, err)
		s.Start()
	}
	ran := func(n int) func() bool {
		return func() bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			return len(r.begun) >= n
		}
	}
	require.Eventually(t, ran(3), time.Minute, 10*time.Millisecond)
	require.NoError(t, servers[0].Kill())
	r.mu.Lock()
	before := len(r.begun)
	r.mu.Unlock()
	require.Eventually(t, ran(before+3), time.Minute, 10*time.Millisecond)
	r.mu.Lock()
	defer r.mu.Unlock()
	require.False(t, r.together)
}

func TestRealServerRunsEachOfFiveTicksOnceOrReportsIt(t *testing.T) {
	if os.Getenv("REDLOCK_LONG_TESTS") != "1" || !redistest.CanPause() {
		t.Skip("takes ten seconds and pauses a server: set REDLOCK_LONG_TESTS=1")
	}
	server := redistest.ForTest(t, 1)[0]
	open := func() *redlock.Locker {
		nodes, err := redlock.Open([]string{server.URL()})
		require.NoError(t, err)
		t.Cleanup(func() { _ = nodes.Close() })
		return nodes
	}
	var r runs
	var a alerts
	var work atomic.Int64 // how long a run takes
	var jobs []gocron.Job
	for range 3 {
		locker := NewLockerWithMaxHold(open(), 4*time.Second, 20*time.Second, 4*time.Second)
		task := locker.Task(func(ctx context.Context) error { return r.job(time.Duration(work.Load()))(ctx) })
		s := started(t, gocron.WithDistributedLocker(locker), a.listeners())
		job, err := s.NewJob(gocron.DurationJob(day), task, gocron.WithName("report"))
		require.NoError(t, err)
		jobs = append(jobs, job)
	}
	// tick starts the job on all instances, and returns how often it ran and what was reported.
	tick := func() (ran int, reported error) {
		runsBefore, alertsBefore, endedBefore := r.count(), len(a.all()), a.countEnded()
		for _, job := range jobs {
			require.NoError(t, job.RunNow())
		}
		require.Eventually(t, func() bool { return a.countEnded() == endedBefore+len(jobs) }, time.Minute, 10*time.Millisecond)
		return r.count() - runsBefore, errors.Join(a.all()[alertsBefore:]...)
	}
	client := redis.NewClient(&redis.Options{Addr: server.Addr()})
	defer func() { _ = client.Close() }()
	endHold := func() {
		require.Eventually(t, func() bool { return strings.Contains(client.Get(t.Context(), "report").Val(), "/released") },
			time.Minute, 10*time.Millisecond)
		require.NoError(t, client.Del(t.Context(), "report").Err())
	}

	ran, _ := tick()
	require.Equal(t, 1, ran, "an ordinary tick")
	endHold()

	leave := read(t, open())
	ran, reported := tick()
	require.Zero(t, ran, "a reader")
	require.ErrorContains(t, reported, "readers hold its key")
	leave()

	require.NoError(t, server.Pause())
	time.AfterFunc(700*time.Millisecond, func() { _ = server.Resume() })
	ran, _ = tick()
	require.Equal(t, 1, ran, "a pause")
	endHold()

	work.Store(int64(day))
	ran, reported = tick()
	require.Equal(t, 1, ran, "a hung job")
	require.ErrorIs(t, reported, redlock.ErrLost)
	require.Eventually(t, func() bool { return client.Exists(t.Context(), "report").Val() == 0 }, time.Minute, 10*time.Millisecond)

	work.Store(0)
	ran, _ = tick()
	require.Equal(t, 1, ran, "the tick after a hung job")
}
