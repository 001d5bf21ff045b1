package e2e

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
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The fence starts ahead of the clock, which would otherwise make it grow whatever the nodes remember.
func TestRealServersFencesGrowWhileTwoOfFiveForgetAgainAndAgain(t *testing.T) {
	t.Parallel()
	const number = "{orders}:redlock-fence"
	r := startReal(t, 5)
	var last atomic.Int64
	last.Store(time.Now().Add(time.Hour).UnixMicro())
	plainly(t, r.servers, "set", number, last.Load())
	grows := func(_ context.Context, k *redlock.Lock) error {
		if before := last.Swap(k.Fence()); k.Fence() <= before {
			return fmt.Errorf("fence %d after %d", k.Fence(), before)
		}
		return nil
	}
	// No lock is held during the restarts, so the nodes that forgot can vote at once.
	open := func() *redlock.Locker {
		return r.open(redlock.WithFencing(), redlock.WithRestartGuard(redlock.GuardOff))
	}
	for i := range r.servers {
		restartEmpty(t, r.servers[i], r.servers[(i+1)%len(r.servers)])
		var workers sync.WaitGroup
		for range 4 {
			l := open()
			workers.Go(func() {
				for range 5 {
					assert.NoError(t, l.Do(t.Context(), "orders", time.Minute, grows, redlock.Wait(soon)))
				}
				assert.NoError(t, l.Close())
			})
		}
		workers.Wait()

		// A renewal carries the fence to the nodes that it reaches, unless another token is in the way or a failed attempt
		// has left a larger number. All must have it, so that a quorum keeps it through the next restarts.
		plainly(t, r.servers, "del", "orders")
		k := r.hold(open(), "orders", time.Minute, false)
		require.NoError(t, grows(t.Context(), k))
		for _, c := range r.clients {
			require.EventuallyWithT(t, func(collect *assert.CollectT) {
				assert.NoError(collect, k.Renew(t.Context(), time.Minute))
				stored, _ := c.Get(t.Context(), number).Int64()
				assert.GreaterOrEqual(collect, stored, k.Fence(), c)
			}, soon, 2*time.Millisecond)
		}
		require.NoError(t, k.Release(t.Context()))
	}
}

func TestRealServersContinueAFenceOfTheFirstFormatAndLeaveItUnchanged(t *testing.T) {
	t.Parallel()
	r := startReal(t, 3)
	l := r.open(redlock.WithFencing())
	ahead := time.Now().Add(time.Hour).UnixMicro() // beyond what the clock proposes
	// The number 42 may be the application's own.
	for _, stored := range []int64{42, ahead} {
		for _, c := range r.clients {
			require.NoError(t, c.Set(t.Context(), "{orders}:fence", stored, 0).Err())
		}
		k, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		require.Greater(t, k.Fence(), stored)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
		eventually(t, func() bool { return r.storing(k) == 0 })
		for _, c := range r.clients {
			require.Equal(t, fmt.Sprint(stored), c.Get(t.Context(), "{orders}:fence").Val())
			require.Negative(t, c.PTTL(t.Context(), "{orders}:fence").Val(), "it has no TTL")
		}
	}
	_, err := l.TryAcquire(t.Context(), "invoices", time.Minute)
	require.NoError(t, err)
	require.NotContains(t, r.keys(), "{invoices}:fence")
}

// On a server, Lua takes more for numbers than on the stand-ins of other tests.
func TestRealServersCountOnFromAnyValueButTheLargest(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := settled(t, servers, 1, redlock.WithFencing())[0]
	for i, c := range []struct {
		value string
		full  bool
	}{
		{"", false}, {"abc", false}, {"nan", false}, {"-nan", false}, {"1.5", false}, {"-7", false}, {"-inf", false}, {"0x10", false}, {" 5 ", false}, {"5\x00", false},
		{"2000000000000000.5", false}, {"9e15", false}, {"9007199254740000", false}, {"9007199254740990", false},
		{"9007199254740991", true}, {"9007199254740992", true}, {"99999999999999999999", true}, {"0xffffffffffffffff", true}, {"inf", true}, {"1e300", true}, {"1e999", true},
	} {
		key := fmt.Sprint("n", i)
		number := "{" + key + "}:redlock-fence"
		plainly(t, servers, "set", number, c.value)
		last := time.Now().Add(-time.Second).UnixMicro()
		for range 3 {
			k, err := l.TryAcquire(t.Context(), key, 20*time.Second)
			if err != nil {
				require.True(t, c.full || last == 1<<53-1, "%q: %v", c.value, err)
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, "would be 2^53 or more (set this machine's clock if it is wrong; or else")
				break
			}
			require.False(t, c.full, "%q", c.value)
			require.Greater(t, k.Fence(), last, "%q", c.value)
			last = k.Fence()
			everywhere(t, k, 3)
			require.NoError(t, k.Renew(t.Context(), 20*time.Second))
			for _, stored := range plainly(t, servers, "get", number) {
				require.Equal(t, fmt.Sprint(last), stored, "%q", c.value)
			}
			require.NoError(t, k.Release(t.Context()))
		}
		if c.full {
			require.Equal(t, []any{c.value, c.value, c.value}, plainly(t, servers, "get", number))
			require.Equal(t, []any{nil, nil, nil}, plainly(t, servers, "get", key))
		}
	}
}

func TestRealServersHoldALockWhoseNumberIsTooLarge(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := settled(t, servers, 1, redlock.WithFencing())[0]
	for i, value := range []string{"9007199254740992", "99999999999999999999", "inf", "1e300"} {
		key := fmt.Sprint("held", i)
		k, err := l.TryAcquire(t.Context(), key, 20*time.Second)
		require.NoError(t, err)
		everywhere(t, k, 3)
		plainly(t, servers, "set", "{"+key+"}:redlock-fence", value)
		require.NoError(t, k.Renew(t.Context(), 20*time.Second))
		_, err = l.Resume(t.Context(), key, k.Token(), 20*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "number of key 1 of 1 (sorted) is 2^53 or more (set this machine's clock if it is wrong; or else")
		require.NoError(t, k.Release(t.Context()))
		require.Equal(t, []any{value, value, value}, plainly(t, servers, "get", "{"+key+"}:redlock-fence"))
	}
}

func TestRealServersKeepTheNumberOfAClockThatIsAhead(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	const life = 2 * time.Minute // the servers look older than three of these
	l := settled(t, servers, 1, redlock.WithFencing(), redlock.WithFenceLife(life))[0]
	lives := func(want time.Duration) {
		t.Helper()
		for _, s := range servers { // a call returns before the last node has it
			c := plainClient(t, s)
			eventually(t, func() bool { return (c.PTTL(t.Context(), "{orders}:redlock-fence").Val() - want).Abs() < soon })
		}
	}
	plainly(t, servers, "set", "{orders}:redlock-fence", time.Now().Add(100*24*time.Hour).UnixMicro())
	k, err := l.TryAcquire(t.Context(), "orders", 20*time.Second)
	require.NoError(t, err)
	everywhere(t, k, 3)
	lives(100*24*time.Hour + life)
	plainly(t, servers, "pexpire", "{orders}:redlock-fence", 30_000)
	require.NoError(t, k.Renew(t.Context(), 20*time.Second))
	lives(100*24*time.Hour + life)
	require.NoError(t, k.Release(t.Context()))
	plainly(t, servers, "set", "{orders}:redlock-fence", int64(1)<<53-2)
	k, err = l.TryAcquire(t.Context(), "orders", 3*life)
	require.NoError(t, err)
	require.NoError(t, k.Renew(t.Context(), 3*life))
	require.Equal(t, int64(1)<<53-1, k.Fence())
	require.NoError(t, k.Release(t.Context()))
}

// The keys beside a lock hold lists and strings where they should not.
func TestRealServersKeysOfOtherTypesBesideALockLeaveNothingBehind(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := settled(t, servers, 1, redlock.WithFencing())[0]
	plainly(t, servers, "rpush", "{a}:redlock-fence", "x")
	_, err := l.TryAcquire(t.Context(), "a", time.Minute)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	require.ErrorContains(t, err, "WRONGTYPE")
	require.Equal(t, []any{nil, nil, nil}, plainly(t, servers, "get", "a"), "nothing is taken where no number can be had")
	plainly(t, servers, "set", "{b}:redlock-waiters", "x")
	plainly(t, servers, "rpush", "{c}:redlock-waiters", "x")
	for _, key := range []string{"b", "c"} {
		k, err := l.TryAcquire(t.Context(), key, time.Minute)
		require.NoError(t, err)
		waits := make(chan error, 1)
		go func() {
			k, err := l.Acquire(t.Context(), key, time.Minute, redlock.Wait(20*time.Second))
			if err == nil {
				err = k.Release(t.Context())
			}
			waits <- err
		}()
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, <-waits)
	}
}
