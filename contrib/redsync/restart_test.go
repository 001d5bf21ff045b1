package redsync_test

import (
	"context"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/redlocktest"
)

const (
	expiry       = 8 * time.Second // the default
	longestPause = 65 * time.Second
)

// defaultLog returns what slog.Default logs from now on, in place of printing it. Read it only while no call is under way.
func defaultLog(t *testing.T) *strings.Builder {
	text, before := new(strings.Builder), log.Writer()
	log.SetOutput(text)
	t.Cleanup(func() { log.SetOutput(before) })
	return text
}

// requireElapsed allows for the drift that the guard adds to a pause, and for the time in which a restart is noticed.
func requireElapsed(t *testing.T, begin time.Time, want time.Duration) {
	t.Helper()
	require.WithinRange(t, time.Now(), begin.Add(want), begin.Add(want+want/40+time.Second))
}

func withDeadline(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func TestAHolderThatIsCutOffDuringARestartGetsNoRival(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		var link cable
		holder := over(t, link.to(node)).NewMutex("job")
		require.NoError(t, holder.Lock())
		until := holder.Until()
		link.set(true)
		node.RestartEmpty()
		require.NoError(t, over(t, node.Client()).NewMutex("job").Lock())
		require.True(t, time.Now().After(until))
	})
}

func TestCallsWaitOutEveryRestartWithAnyNumberOfPools(t *testing.T) {
	for name, lock := range map[string]func(*testing.T, *redsync.Mutex) error{
		"Lock":           func(_ *testing.T, m *redsync.Mutex) error { return m.Lock() },
		"TryLock":        func(_ *testing.T, m *redsync.Mutex) error { return m.TryLock() },
		"LockContext":    func(t *testing.T, m *redsync.Mutex) error { return m.LockContext(withDeadline(t, 10*time.Second)) },
		"TryLockContext": func(t *testing.T, m *redsync.Mutex) error { return m.TryLockContext(withDeadline(t, 10*time.Second)) },
	} {
		for _, c := range []struct{ pools, restarted int }{{1, 1}, {3, 2}, {3, 3}} {
			t.Run(fmt.Sprintf("%s after %d of %d", name, c.restarted, c.pools), func(t *testing.T) {
				logged := defaultLog(t)
				synctest.Test(t, func(t *testing.T) {
					const restarts = 10 // they outlast the 65 s for which a Locker of one's own would wait
					nodes := redlocktest.Nodes(t, c.pools)
					m := over(t, nodes.Clients()...).NewMutex("job")
					for range restarts {
						nodes[:c.restarted].RestartEmpty()
						begin := time.Now()
						require.NoError(t, lock(t, m))
						requireElapsed(t, begin, expiry)
						_, err := m.Unlock()
						require.NoError(t, err)
					}
					require.Equal(t, restarts, strings.Count(logged.String(), "new locks must wait"), logged)
					require.Equal(t, 1, strings.Count(logged.String(), "REDSYNC_RESTART_GUARD=off"), "only for servers that may be new")
				})
			})
		}
	}
}

func TestCallsWaitOutTheRestartOfAServerThatWasFull(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		m := over(t, node.Client()).NewMutex("job")
		require.NoError(t, cycle(m))
		node.Fail("OOM command not allowed when used memory > 'maxmemory'.")
		for range 3 {
			require.ErrorContains(t, m.TryLock(), "OOM")
		}
		node.Fail("")
		node.RestartEmpty()
		begin := time.Now()
		require.NoError(t, m.TryLock())
		requireElapsed(t, begin, expiry)
	})
}

func TestAHeldLockOutlivesThePauseAfterARestart(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		held, other := over(t, node.Client()).NewMutex("held"), over(t, node.Client())
		require.NoError(t, held.Lock())
		node.RestartEmpty()
		extended := make(chan error, 1)
		time.AfterFunc(expiry/2, func() { _, err := held.Extend(); extended <- err })
		require.IsType(t, &redsync.ErrTaken{}, other.NewMutex("held").TryLock())
		require.NoError(t, <-extended)
		require.NoError(t, cycle(other.NewMutex("free")))
		_, err := held.Unlock()
		require.NoError(t, err)
	})
}

// Each rest ends the Locker that has met the server.
func TestThePauseCountsFromTheStartOfTheServer(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		node.Restart()
		begin := time.Now()
		m := over(t, node.Client()).NewMutex("job", redsync.WithExpiry(time.Minute))
		time.Sleep(20 * time.Second)
		require.NoError(t, cycle(m))
		requireElapsed(t, begin, time.Minute)
		time.Sleep(30 * time.Second)
		begin = time.Now()
		require.NoError(t, cycle(m))
		requireElapsed(t, begin, 0)
	})
}

func TestACallThatMayNotWaitForThePauseFailsAndSaysWhy(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		node.RestartEmpty()
		rs := over(t, node.Client())
		ctx := withDeadline(t, 4*time.Second)
		for err, advice := range map[error]string{
			rs.NewMutex("job").TryLockContext(ctx):                      "REDSYNC_RESTART_GUARD=off",
			rs.NewMutex("job").LockContext(ctx):                         "REDSYNC_RESTART_GUARD=off",
			rs.NewMutex("job", redsync.WithExpiry(time.Hour)).TryLock(): "redis-cli SET redlock-greeting-intact",
		} {
			require.ErrorAs(t, err, new(*redsync.RedisError))
			require.ErrorContains(t, err, "ends by itself")
			require.ErrorContains(t, err, advice)
		}
		require.NoError(t, ctx.Err(), "a wait that cannot succeed has used up the deadline")
	})
}

func TestLockContextGoesOnTryingThroughAPauseThatEndsWithinItsTries(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		node.RestartEmpty()
		begin := time.Now()
		m := over(t, node.Client()).NewMutex("job",
			redsync.WithExpiry(2*time.Minute), redsync.WithTries(1000), redsync.WithRetryDelay(time.Second))
		require.NoError(t, m.LockContext(withDeadline(t, 3*time.Minute)))
		requireElapsed(t, begin, 2*time.Minute)
	})
}

// LockContext makes several acquires. With the deadline, the second begins after 70 s.
func TestACrashLoopDoesNotProlongACallBeyondTheLongestPause(t *testing.T) {
	defaultLog(t)
	for _, c := range []struct {
		tries          int
		deadline, most time.Duration
	}{
		{tries: 1, deadline: time.Hour, most: longestPause},
		{tries: 5, deadline: time.Hour, most: longestPause + 4*time.Second},
		{tries: 63, deadline: time.Hour, most: longestPause + 4*time.Second},
		{tries: 81, deadline: 140 * time.Second, most: 84 * time.Second},
	} {
		onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
			node.Delay(10 * time.Millisecond) // so that Lock queues again, for the round trips of its tries
			m := over(t, node.Client()).NewMutex("job", redsync.WithTries(c.tries), redsync.WithRetryDelay(time.Second))
			ctx := withDeadline(t, c.deadline)
			node.RestartEmpty()
			var crashes sync.WaitGroup
			defer crashes.Wait()
			crashes.Go(func() {
				for range 30 {
					time.Sleep(6 * time.Second)
					node.RestartEmpty()
				}
			})
			begin := time.Now()
			require.ErrorIs(t, m.LockContext(ctx), redlock.ErrNoQuorum, "%+v", c)
			require.Less(t, time.Since(begin), c.most, "%+v", c)
		})
	}
}

func TestThePauseBlocksOnlySoManyCalls(t *testing.T) {
	defaultLog(t)
	for _, c := range []struct {
		age, deadline time.Duration
		most          int
	}{
		{age: 0, deadline: time.Hour, most: 1000},
		{age: 0, deadline: 5 * time.Second, most: 1000},
		{age: 5 * time.Second, deadline: 5 * time.Second, most: 2000}, // their tries outlast the pause
	} {
		onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
			node.RestartEmpty()
			time.Sleep(c.age)
			rs, ctx := over(t, node.Client()), withDeadline(t, c.deadline)
			var blocked atomic.Int32
			var group sync.WaitGroup
			defer group.Wait()
			defer func() { _ = rs.Close() }()
			for i := range c.most + 50 {
				blocked.Add(1)
				group.Go(func() {
					defer blocked.Add(-1)
					_ = rs.NewMutex(fmt.Sprint("job", i)).LockContext(ctx)
				})
				time.Sleep(time.Millisecond) // a call counts as waiting only once its first round has failed
			}
			time.Sleep(10 * time.Millisecond)
			require.EqualValues(t, c.most, blocked.Load(), "%+v", c)
		})
	}
}

func TestCloseEndsATryLockThatWaitsInAPause(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		node.RestartEmpty()
		client := node.Client()
		closed := over(t, client)
		require.Error(t, over(t, client).NewMutex("job").TryLockContext(withDeadline(t, time.Second))) // it keeps the Locker open
		time.AfterFunc(time.Second, func() { _ = closed.Close() })
		begin := time.Now()
		require.ErrorIs(t, closed.NewMutex("job").TryLock(), redlock.ErrClosed)
		require.Equal(t, time.Second, time.Since(begin))
	})
}

func TestTheEnvironmentChoosesTheRestartGuard(t *testing.T) {
	defaultLog(t)
	for guard, pause := range map[string]time.Duration{"": expiry, "brief": 2 * time.Second, "off": 0} {
		t.Setenv("REDSYNC_RESTART_GUARD", guard)
		for _, pools := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, pools)
				nodes.RestartEmpty()
				begin := time.Now()
				require.NoError(t, cycle(over(t, nodes.Clients()...).NewMutex("job")), "%q with %d pools", guard, pools)
				requireElapsed(t, begin, pause)
			})
		}
	}
	t.Setenv("REDSYNC_RESTART_GUARD", "of")
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		require.ErrorContains(t, over(t, node.Client()).NewMutex("job").TryLock(), "set it to brief or off, or remove it")
	})
}

func TestATryLockInAPauseDoesNotOutwaitAHolder(t *testing.T) {
	defaultLog(t)
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		held := over(t, node.Client()).NewMutex("job")
		require.NoError(t, held.Lock())
		node.RestartEmpty()
		time.Sleep(time.Second)
		begin := time.Now()
		require.IsType(t, &redsync.ErrTaken{}, over(t, node.Client()).NewMutex("job").TryLock())
		requireElapsed(t, begin, 0)
	})
}

func TestALockThatHasWaitedInVainAdvisesNoOptionOfTheLibrary(t *testing.T) {
	defaultLog(t)
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		nodes.RestartEmpty()
		for _, rs := range []*redsync.Redsync{over(t, nodes.Clients()...), redsync.From(nodes.Locker())} {
			err := rs.NewMutex("job", redsync.WithExpiry(time.Hour)).Lock()
			require.ErrorContains(t, err, "; waited ")
			require.NotContains(t, err.Error(), "redlock.Wait")
		}
	})
}
