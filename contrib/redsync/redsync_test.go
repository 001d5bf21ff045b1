package redsync_test

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
	"github.com/redlock-go/redlock/internal/test/borrow"
	"github.com/redlock-go/redlock/redlocktest"
)

// longTests gives the tests their full size.
var longTests = os.Getenv("REDLOCK_LONG_TESTS") == "1"

// inBubble runs test in virtual time over three nodes.
func inBubble(t *testing.T, test func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		var pools []redis.Pool
		for _, c := range nodes.Clients() {
			pools = append(pools, goredis.NewPool(c))
		}
		rs := redsync.New(pools...)
		defer func() { _ = rs.Close() }()
		test(t, nodes, rs)
	})
}

func TestALockThatIsHeldIsTaken(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders")
		require.NoError(t, m.Lock())
		synctest.Wait() // for the node behind the quorum
		require.Equal(t, m.Value(), nodes[0].Client().Get(t.Context(), "orders").Val())
		require.WithinDuration(t, time.Now().Add(8*time.Second*91/100), m.Until(), 100*time.Millisecond)

		begin := time.Now()
		err := rs.NewMutex("orders", redsync.WithTries(3), redsync.WithRetryDelay(time.Second)).Lock()
		require.IsType(t, &redsync.ErrTaken{}, err)
		require.InDelta(t, 2*time.Second, time.Since(begin), float64(100*time.Millisecond), "as three tries take")
		err = rs.NewMutex("orders").TryLock()
		require.IsType(t, &redsync.ErrTaken{}, err)
		require.GreaterOrEqual(t, len(err.(*redsync.ErrTaken).Nodes), 2)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.Equal(t, redsync.ErrFailed, rs.NewMutex("orders").LockContext(ctx))
	})
}

func TestAWaiterIsWoken(t *testing.T) {
	inBubble(t, func(t *testing.T, _ redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders")
		require.NoError(t, m.Lock())
		time.AfterFunc(2*time.Second, func() { _, _ = m.Unlock() })
		begin := time.Now()
		require.NoError(t, rs.NewMutex("orders").Lock())
		require.InDelta(t, 2*time.Second, time.Since(begin), float64(5*time.Millisecond))
	})
}

func TestALockThatHasExpiredCannotBeExtendedOrUnlocked(t *testing.T) {
	inBubble(t, func(t *testing.T, _ redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders", redsync.WithExpiry(time.Second))
		require.NoError(t, m.Lock())
		ok, err := m.Extend()
		require.True(t, ok)
		require.NoError(t, err)
		time.Sleep(time.Second)
		time.Sleep(time.Millisecond)
		ok, err = m.Valid()
		require.False(t, ok)
		require.IsType(t, &redsync.ErrTaken{}, err)
		ok, err = m.Extend()
		require.False(t, ok)
		require.IsType(t, &redsync.ErrTaken{}, err)
		for range 2 {
			ok, err = m.Unlock()
			require.False(t, ok)
			require.Equal(t, redsync.ErrLockAlreadyExpired, err)
		}
	})
}

func TestAnOutageNamesTheNodes(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders")
		require.NoError(t, m.Lock())
		nodes[1:].Stop()
		err := rs.NewMutex("others").TryLock()
		var failed *redsync.RedisError
		require.ErrorAs(t, err, &failed)
		require.ErrorContains(t, err, "node #1")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		ok, err := m.Extend()
		require.False(t, ok)
		require.ErrorAs(t, err, &failed)
	})
}

func TestValuesCanBePassedOn(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders", redsync.WithGenValueFunc(func() (string, error) { return "mine", nil }))
		require.NoError(t, m.Lock())
		require.Equal(t, "mine", m.Value())

		elsewhere := redsync.From(nodes.Locker()).NewMutex("orders", redsync.WithValue(m.Value()))
		ok, err := elsewhere.Valid()
		require.True(t, ok)
		require.NoError(t, err)
		ok, err = elsewhere.Unlock()
		require.True(t, ok)
		require.NoError(t, err)
		require.NoError(t, rs.NewMutex("orders").TryLock())
	})
}

func TestAValueStaysTheSameInEveryProcessThatExtendsIt(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders")
		require.NoError(t, m.Lock())
		value := m.Value()
		for _, process := range []*redsync.Redsync{redsync.From(nodes.Locker()), rs, redsync.From(nodes.Locker())} {
			other := process.NewMutex("orders", redsync.WithValue(value))
			ok, err := other.Extend()
			require.NoError(t, err)
			require.True(t, ok)
			require.Equal(t, value, other.Value())
			synctest.Wait()
			for _, n := range nodes {
				require.Equal(t, value, n.Value("orders"))
			}
		}
		ok, err := m.Unlock()
		require.NoError(t, err)
		require.True(t, ok)
	})
}

func TestWhatIsMissingIsTold(t *testing.T) {
	require.ErrorContains(t, redsync.New().NewMutex("orders").Lock(), "no nodes")
	inBubble(t, func(t *testing.T, _ redlocktest.Set, rs *redsync.Redsync) {
		m := rs.NewMutex("orders")
		ok, err := m.Valid()
		require.False(t, ok)
		require.IsType(t, &redsync.ErrTaken{}, err)
		require.Zero(t, m.Until())
		_, err = m.Extend()
		require.IsType(t, &redsync.ErrTaken{}, err)
		_, err = m.Unlock()
		require.Equal(t, redsync.ErrLockAlreadyExpired, err)
		failure := errors.New("no randomness")
		fails := redsync.WithGenValueFunc(func() (string, error) { return "", failure })
		require.Equal(t, failure, rs.NewMutex("orders", fails).Lock())
	})
}

func TestACopyIsTheSameMutex(t *testing.T) {
	inBubble(t, func(t *testing.T, _ redlocktest.Set, rs *redsync.Redsync) {
		m := *rs.NewMutex("orders") // go vet finds nothing, as with redsync
		again := m
		require.NoError(t, m.Lock())
		require.Equal(t, m.Value(), again.Value())
		ok, err := again.Unlock()
		require.True(t, ok)
		require.NoError(t, err)
	})
}

func TestManyTriesAreALongWait(t *testing.T) {
	t.Parallel()
	manyTries, held := 10_000, 12*time.Minute // far beyond the 1,000 tries whose delays are added up
	if longTests {
		manyTries, held = 1_000_000, 20*time.Hour
	}
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		holder := redsync.From(nodes.Locker(redlock.WithRestartGuard(redlock.GuardOff))) // it does not watch the nodes
		m := holder.NewMutex("orders", redsync.WithExpiry(24*time.Hour))
		require.NoError(t, m.Lock())
		time.AfterFunc(held, func() { _, _ = m.Unlock() })
		second := rs.NewMutex("orders", redsync.WithTries(manyTries), redsync.WithRetryDelay(100*time.Millisecond))
		begin := time.Now()
		require.NoError(t, second.Lock())
		require.InDelta(t, held, time.Since(begin), float64(time.Second))
		require.Equal(t, redsync.ErrFailed, rs.NewMutex("others", redsync.WithTries(0)).Lock())
	})
}

func TestNamesAndValuesMayBeOverwrittenOnceTheCallHasReturned(t *testing.T) {
	inBubble(t, func(t *testing.T, _ redlocktest.Set, rs *redsync.Redsync) {
		var lender borrow.Lender
		locker := rs.NewMutex(lender.String("orders"), withOwnValue(lender.String("mine")))
		require.NoError(t, locker.Lock())
		unlocker := rs.NewMutex(lender.String("orders"), redsync.WithValue(lender.String("mine")))
		lender.Reuse()
		_, err := locker.Extend()
		require.NoError(t, err)
		_, err = unlocker.Unlock()
		require.NoError(t, err)
	})
}

func TestUntilLeavesOutTheDriftOnceAndTheKeyKeepsItsExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 1)
		pooled, own := over(t, nodes.Clients()...), redsync.From(nodes.Locker())
		expiry, least := redsync.WithExpiry(100*time.Second), redsync.WithDriftFactor(0)
		for m, want := range map[*redsync.Mutex]float64{
			pooled.NewMutex("default", expiry):                              91,
			pooled.NewMutex("least", expiry, least):                         99,
			own.NewMutex("from", expiry):                                    91,
			own.NewMutex("from, least", expiry, least):                      91,
			own.NewMutex("from, more", expiry, redsync.WithDriftFactor(.2)): 80,
		} {
			require.NoError(t, m.Lock())
			require.InDelta(t, want, time.Until(m.Until()).Seconds(), 0.1, m)
			require.InDelta(t, 100, nodes[0].TTL(m.Name()).Seconds(), 0.1, m)
		}
	})
}
