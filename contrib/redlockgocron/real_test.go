package redlockgocron

import (
	"testing"
	"time"

	"github.com/go-co-op/gocron/v2"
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
