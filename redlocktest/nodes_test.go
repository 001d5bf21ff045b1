package redlocktest_test

import (
	"context"
	"runtime/debug"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestMain(m *testing.M) {
	redis.SetLogger(&logging.VoidLogger{}) // tests break connections on purpose
	debug.SetGCPercent(400)                // the nodes in memory make much garbage with each script
	goleak.VerifyTestMain(m)
}

const ttl = 10 * time.Second

// inBubble runs test in virtual time, with three nodes, a locker over them, and a lock of its.
func inBubble(t *testing.T, test func(*testing.T, redlocktest.Set, *redlock.Locker, *redlock.Lock)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		locker := nodes.Locker()
		lock, err := locker.TryAcquire(t.Context(), "orders", ttl)
		require.NoError(t, err)
		time.Sleep(time.Millisecond) // for the third vote
		require.Equal(t, 3, lock.Nodes())
		test(t, nodes, locker, lock)
	})
}

func TestALateWriteIsRejected(t *testing.T) {
	world.SkipOn32Bits(t)
	testALateWriteIsRejected(t)
}

func TestWorkThatOutlivesAShutdownStillEndsWithItsLock(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, _ *redlock.Lock) {
		ctx, shutDown := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, shutDown)
		time.AfterFunc(time.Minute, nodes[:2].Hang)
		begin := time.Now()
		err := locker.Do(ctx, "import", ttl, func(ctx context.Context, lock *redlock.Lock) error {
			ctx, cancel := lock.Context(context.WithoutCancel(ctx))
			defer cancel()
			<-ctx.Done()
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
		require.WithinRange(t, time.Now(), begin.Add(time.Minute), begin.Add(time.Minute+ttl))
	})
}

func TestACutAndTheOtherFaultsAreIndependent(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, _ *redlock.Lock) {
		other := nodes.Locker()
		reaches := func(l *redlock.Locker) bool {
			time.Sleep(5 * time.Second)
			_, err := l.Inspect(t.Context(), "orders")
			return err == nil
		}
		nodes[0].CutOff(locker)
		require.True(t, reaches(locker), "a minority")
		nodes[1].Stop()
		require.False(t, reaches(locker))
		require.True(t, reaches(other))
		nodes.CutOff(locker)
		nodes[1].Start()
		nodes.Restart()
		nodes.Resume()
		require.False(t, reaches(locker), "only Rejoin ends a cut")
		nodes.Hang()
		nodes.Rejoin(locker)
		require.False(t, reaches(locker), "Rejoin does not end Hang")
		nodes.Resume()
		require.True(t, reaches(locker))
		nodes.CutOff(locker) // the end of the test must cope with that
		require.False(t, reaches(locker))
	})
}

// On a busy machine a node may answer later than the node timeout: so the test waits, and asks
// again.
func TestNodesWorkInRealTime(t *testing.T) {
	nodes := redlocktest.Nodes(t, 3)
	patient := redlock.WithNodeTimeout(time.Minute)
	first, second := nodes.Locker(patient), nodes.Locker(patient)
	lock, err := first.TryAcquire(t.Context(), "orders", time.Hour)
	require.NoError(t, err)
	_, err = second.TryAcquire(t.Context(), "orders", time.Hour)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, lock.Release(t.Context()))
	_, err = second.Acquire(t.Context(), "orders", time.Hour, redlock.Wait(time.Minute))
	require.NoError(t, err)
}

func TestKeysExpireInVirtualTime(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redlock.Locker, lock *redlock.Lock) {
		look := nodes[0].Client()
		require.Equal(t, lock.Token(), look.Get(t.Context(), "orders").Val())
		time.Sleep(ttl - 100*time.Millisecond)
		require.Positive(t, look.PTTL(t.Context(), "orders").Val())
		time.Sleep(100 * time.Millisecond)
		require.ErrorIs(t, look.Get(t.Context(), "orders").Err(), redis.Nil)
		require.ErrorIs(t, lock.Err(), redlock.ErrLost)
	})
}

func TestStoppedMinorityIsNoLoss(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		nodes[0].Stop()
		require.NoError(t, lock.Renew(t.Context(), ttl))
		require.Equal(t, 2, lock.Nodes())
		require.Eventually(t, func() bool { return !locker.Stats().Nodes[0].Up }, time.Minute, time.Second)
		require.ErrorContains(t, locker.Stats().Nodes[0].Err, "connection refused")
	})
}

func TestStoppedMajorityFailsAcquiresAndLosesLocks(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		nodes[1:].Stop()
		require.ErrorIs(t, lock.Renew(t.Context(), ttl), redlock.ErrNoQuorum)
		_, err := locker.TryAcquire(t.Context(), "others", ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		<-lock.Done()
		require.ErrorIs(t, lock.Err(), redlock.ErrLost)
		nodes[1:].Start()
		nodes[1:].Start() // is nothing for nodes that run
		time.Sleep(2 * ttl)
		_, err = locker.TryAcquire(t.Context(), "others", ttl)
		require.NoError(t, err)
	})
}

func TestRestartedNodeKeepsItsKeysAndHasNoVoteForATTL(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		nodes[:2].Restart()
		require.Equal(t, lock.Token(), nodes[0].Value("orders"))
		require.Eventually(t, func() bool { return lock.Renew(t.Context(), ttl) == nil }, ttl/2, 100*time.Millisecond)
		_, err := locker.TryAcquire(t.Context(), "others", ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "restarted")
		time.Sleep(ttl + time.Second)
		_, err = locker.TryAcquire(t.Context(), "others", ttl)
		require.NoError(t, err)
	})
}

func TestNodesRestartedEmptyGetTheLockBackAndVoteAfterATTL(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		require.NoError(t, nodes[0].Client().Set(t.Context(), "data", 1, 0).Err())
		nodes.RestartEmpty()
		require.Empty(t, nodes[0].Value("data"))
		begin := time.Now()
		_, err := locker.TryAcquire(t.Context(), "others", ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Equal(t, lock.Token(), nodes[0].Value("orders"))
		require.NoError(t, lock.Renew(t.Context(), ttl))
		_, err = locker.Acquire(t.Context(), "others", ttl, redlock.WaitForever())
		require.NoError(t, err)
		require.WithinRange(t, time.Now(), begin.Add(ttl), begin.Add(ttl+time.Second))
	})
}

func TestForgottenKeysAreASecondGrant(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		nodes[:2].Forget()
		second, err := locker.TryAcquire(t.Context(), "orders", ttl)
		require.NoError(t, err, "rule 3 of docs/safety.md: the first holder has not noticed")
		require.NoError(t, lock.Err())
		require.ErrorIs(t, lock.Renew(t.Context(), ttl), redlock.ErrLost)
		require.NoError(t, second.Release(t.Context()))
	})
}

func TestHungNodesAnswerAfterResume(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redlock.Locker, lock *redlock.Lock) {
		nodes[:2].Hang()
		require.ErrorIs(t, lock.Renew(t.Context(), ttl), redlock.ErrNoQuorum)
		time.AfterFunc(time.Second, nodes[:2].Resume)
		require.Eventually(t, func() bool { return lock.Renew(t.Context(), ttl) == nil }, ttl/2, 100*time.Millisecond)
	})
}

func TestWhatAHungNodeWasSentIsExecutedAfterResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := redlocktest.Nodes(t, 1)[0]
		client := node.Client()
		require.NoError(t, client.Ping(t.Context()).Err())
		node.Hang()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, client.Set(ctx, "key", "late", 0).Err())
		node.Resume()
		time.Sleep(time.Millisecond)
		require.Equal(t, "late", node.Client().Get(t.Context(), "key").Val())

		node.Hang()
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Error(t, client.Set(ctx, "key", "lost", 0).Err())
		node.Restart() // a kill, which ends the hang
		require.Equal(t, "late", node.Client().Get(t.Context(), "key").Val())
	})
}

func TestDelayIsPartOfARoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := redlocktest.Nodes(t, 1)[0]
		client := node.Client()
		took := func() time.Duration {
			begin := time.Now()
			require.NoError(t, client.Ping(t.Context()).Err())
			return time.Since(begin)
		}
		took() // connects
		least := took()
		require.Less(t, least, time.Millisecond)
		node.Delay(101 * time.Millisecond)
		require.Equal(t, least+101*time.Millisecond, took())
		node.Delay(0)
		require.Equal(t, least, took())
	})
}

func TestSlowMinorityDelaysNobody(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, _ *redlock.Lock) {
		nodes[0].Delay(100 * time.Millisecond)
		begin := time.Now()
		_, err := locker.TryAcquire(t.Context(), "others", ttl)
		require.NoError(t, err)
		require.Less(t, time.Since(begin), time.Millisecond)
	})
}

func TestNodesThatHangDoNotKeepALockerOpen(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, _ *redlock.Lock) {
		var waiters sync.WaitGroup
		waiters.Go(func() {
			_, err := locker.Acquire(t.Context(), "orders", ttl, redlock.Wait(0))
			require.ErrorIs(t, err, redlock.ErrClosed)
		})
		time.Sleep(time.Second) // it listens for wake-ups
		nodes.Hang()
		begin := time.Now()
		_ = locker.Close()
		require.LessOrEqual(t, time.Since(begin), 4*world.DefaultNodeTimeout)
		waiters.Wait()
	})
}

func TestWaiterGetsTheKeyARoundTripAfterItsRelease(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redlock.Locker, lock *redlock.Lock) {
		var freed time.Time
		time.AfterFunc(3*time.Second, func() {
			freed = time.Now()
			_ = lock.Release(context.Background())
		})
		_, err := nodes.Locker().Acquire(t.Context(), "orders", ttl, redlock.Wait(0))
		require.NoError(t, err)
		require.Less(t, time.Since(freed), 2*time.Millisecond)
	})
}

func TestClientsAreForNew(t *testing.T) {
	if strconv.IntSize < 64 {
		t.Skip("the nodes know no fences here")
	}
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 5)
		locker, err := redlock.New(nodes[:4].Clients(), redlock.WithFencing())
		require.NoError(t, err)
		defer locker.Close()
		lock, err := locker.TryAcquire(t.Context(), "orders", ttl)
		require.NoError(t, err)
		require.Positive(t, lock.Fence())
		require.Equal(t, "10.0.0.5:6379", nodes[4].String())
	})
}

func TestNodesAreFitForLocks(t *testing.T) {
	inBubble(t, func(t *testing.T, _ redlocktest.Set, locker *redlock.Locker, _ *redlock.Lock) {
		report, err := locker.Check(t.Context())
		require.NoError(t, err)
		require.Empty(t, report.Findings)
	})
}

func TestNodesThatFailAreNamedWithTheirError(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, locker *redlock.Locker, lock *redlock.Lock) {
		nodes[:2].Fail("OOM command not allowed when used memory > 'maxmemory'.")
		_, err := locker.TryAcquire(t.Context(), "others", ttl)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "10.0.0.1:6379, 10.0.0.2:6379: OOM")
		nodes[:2].Fail("")
		require.NoError(t, lock.Renew(t.Context(), ttl))
	})
}

func TestAClockThatRunsAheadEndsKeysEarly(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redlock.Locker, lock *redlock.Lock) {
		nodes[0].FastForward(ttl / 2)
		require.InDelta(t, ttl/2, nodes[0].TTL("orders"), float64(time.Second))
		nodes[0].FastForward(ttl / 2)
		require.Empty(t, nodes[0].Value("orders"))
		require.Equal(t, lock.Token(), nodes[1].Value("orders"))
		require.NoError(t, lock.Renew(t.Context(), ttl), "two are left")
	})
}

func TestURLsAreForOtherClients(t *testing.T) {
	nodes := redlocktest.Nodes(t, 3)
	locker, err := redlock.Open(nodes.URLs())
	require.NoError(t, err)
	defer locker.Close()
	lock, err := locker.Acquire(t.Context(), "orders", time.Hour, redlock.Wait(time.Minute))
	require.NoError(t, err)
	stored := func() bool { return nodes[0].Value("orders") == lock.Token() }
	require.Eventually(t, stored, time.Minute, time.Millisecond)
	nodes.Stop()
	require.ErrorIs(t, lock.Renew(t.Context(), time.Hour), redlock.ErrNoQuorum)
	nodes.Start()
	renewed := func() bool { return lock.Renew(t.Context(), time.Hour) == nil }
	require.Eventually(t, renewed, time.Minute, time.Millisecond)
}

func TestASetMayChangeAfterItHasMadeALocker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // whose clean-up must end all nodes, and find the first Locker's
		nodes := redlocktest.Nodes(t, 3)
		locker := nodes.Locker()
		nodes[2] = redlocktest.Nodes(t, 4)[3]
		_, err := locker.TryAcquire(t.Context(), "ledger", time.Minute)
		require.NoError(t, err)
	})
}
