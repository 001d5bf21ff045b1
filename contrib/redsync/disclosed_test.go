package redsync_test

import (
	"context"
	"crypto/rand"
	"runtime"
	"sync"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/redlocktest"
)

func unlockByValue(t *testing.T, rs *redsync.Redsync, value string) {
	_, err := rs.NewMutex("cart", redsync.WithValue(value)).Unlock()
	assert.NoError(t, err)
}

func TestCallersDoNotWaitBehindALockThatAnotherProcessHasUnlocked(t *testing.T) {
	for _, hasOwnValue := range []bool{false, true} {
		inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
			worker, begin := redsync.From(nodes.Locker()), time.Now()
			var requests sync.WaitGroup
			for range 10 {
				requests.Go(func() {
					value, m := rand.Text(), rs.NewMutex("cart")
					if hasOwnValue {
						withOwnValue(value).Apply(m)
					}
					assert.NoError(t, m.Lock())
					if !hasOwnValue {
						value = m.Value()
					}
					time.Sleep(10 * time.Millisecond)
					unlockByValue(t, worker, value)
				})
			}
			requests.Wait()
			require.Less(t, time.Since(begin), 200*time.Millisecond, "own value: %v", hasOwnValue)
		})
	}
}

// deafClient is a client whose subscriptions go to a server that refuses them.
type deafClient struct {
	goredislib.UniversalClient
	refusing *goredislib.Client
}

func (c deafClient) Subscribe(ctx context.Context, channels ...string) *goredislib.PubSub {
	return c.refusing.Subscribe(ctx, channels...)
}

func TestALocalUnlockWakesTheNextCallerWithoutASubscription(t *testing.T) {
	for _, byValue := range []bool{false, true} {
		inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redsync.Redsync) {
			nodes[1].Fail("NOPERM no permissions to access a channel")
			rs, begin := over(t, deafClient{nodes[0].Client(), nodes[1].Client()}), time.Now()
			var requests sync.WaitGroup
			for range 10 {
				requests.Go(func() {
					m := rs.NewMutex("cart")
					assert.NoError(t, m.Lock())
					if value := m.Value(); byValue {
						m = rs.NewMutex("cart", redsync.WithValue(value))
					}
					time.Sleep(10 * time.Millisecond)
					_, err := m.Unlock()
					assert.NoError(t, err)
				})
			}
			requests.Wait()
			require.Less(t, time.Since(begin), 120*time.Millisecond, "by value: %v", byValue)
		})
	}
}

func TestCallersAskNoNodeWhileTheValueOfALocalLockIsUnknown(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, _ *redsync.Redsync) {
		locker := nodes.Locker()
		first, second := redsync.From(locker).NewMutex("cart"), redsync.From(locker).NewMutex("cart")
		require.NoError(t, first.Lock())
		valid, _ := first.Valid()
		require.True(t, valid)
		time.AfterFunc(time.Second, func() { _, _ = first.Unlock() })
		require.NoError(t, second.Lock())
		require.EqualValues(t, 2, locker.Stats().Attempts)
	})
}

func TestTheLatestHolderIsRestoredAlthoughItHasReadItsValueAndDroppedItsMutex(t *testing.T) {
	inBubble(t, func(t *testing.T, nodes redlocktest.Set, rs *redsync.Redsync) {
		lock := func() (value string) {
			m := rs.NewMutex("cart", redsync.WithExpiry(time.Minute))
			require.NoError(t, m.Lock())
			time.Sleep(time.Millisecond) // for the node behind the quorum
			return m.Value()
		}
		worker := redsync.From(nodes.Locker())
		for range 3 {
			unlockByValue(t, worker, lock())
		}
		value := lock()
		runtime.GC()
		nodes.RestartEmpty()
		time.Sleep(20 * time.Second)
		for _, n := range nodes {
			require.Equal(t, value, n.Value("cart"))
		}
	})
}
