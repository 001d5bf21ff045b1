package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// Lua has a limit to what it can pass on at once.
func TestRealServersReleaseALockOfAThousandKeys(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := openURLs(t, redistest.URLs(servers))
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("key", i)
	}
	k, err := l.TryAcquireAll(t.Context(), keys, time.Minute)
	require.NoError(t, err)
	require.NoError(t, k.Release(t.Context()))
	for _, s := range servers {
		eventually(t, func() bool {
			left, err := plainClient(t, s).DBSize(t.Context()).Result()
			return err == nil && left == 0
		})
	}
}

func TestRealServersPairsOfKeysNeverDeadlockOrOverlap(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 5)
	lockers := settled(t, servers, 4)
	const enough = 200
	lasts := soakFor(t, long.Size(0, 2*time.Second)) // or longer, until there were enough grants
	var held [10]atomic.Int32
	var grants atomic.Int64
	var group sync.WaitGroup
	end := time.Now().Add(lasts)
	for i := range 60 {
		group.Go(func() {
			for time.Now().Before(end) || grants.Load() <= enough {
				pair := rand.Perm(10)[:2]
				keys := []string{fmt.Sprint("key", pair[0]), fmt.Sprint("key", pair[1])}
				k, err := lockers[i%4].AcquireAll(context.Background(), keys, 20*time.Second, redlock.Wait(30*time.Second))
				if err != nil {
					t.Error(err)
					return
				}
				for _, p := range pair {
					if held[p].Add(1) != 1 {
						t.Errorf("key%d is held twice", p)
					}
				}
				grants.Add(1)
				time.Sleep(2 * time.Millisecond) // or a second holder would have no time to show
				for _, p := range pair {
					held[p].Add(-1)
				}
				if err := k.Release(context.Background()); err != nil {
					t.Error(err)
				}
			}
		})
	}
	group.Wait()
	t.Logf("%d grants of pairs in %v", grants.Load(), lasts)
	eventually(t, func() bool {
		for _, s := range servers {
			keys, err := plainClient(t, s).Keys(context.Background(), "*key*").Result()
			if err != nil || len(keys) > 0 {
				return false
			}
		}
		return true
	})
}

// A lock of as many keys as there may be, beside another caller of the locker.
func TestRealServersALockOfAThousandKeysHurtsNobody(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 3)
	l := settled(t, servers, 1, redlock.WithFencing())[0]
	keys := make([]string, 50_000)
	for i := range keys {
		keys[i] = fmt.Sprint("key", i)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var other sync.WaitGroup
	grants := 0
	other.Go(func() {
		for i := 0; i == 0 || ctx.Err() == nil; i++ {
			k, err := l.TryAcquire(context.Background(), fmt.Sprint("other", i), time.Minute)
			if err != nil {
				t.Error(err)
				return
			}
			grants++
			if err := k.Release(context.Background()); err != nil {
				t.Error(err)
			}
		}
	})
	for range 2 {
		_, err := l.TryAcquireAll(t.Context(), keys, time.Minute)
		require.EqualError(t, err, "redlock: keys: 50,000 given; a lock has at most 1,000")
		k, err := l.TryAcquireAll(t.Context(), keys[:1000], time.Minute)
		require.NoError(t, err)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		require.NoError(t, k.Release(t.Context()))
	}
	cancel()
	other.Wait()
	eventually(t, func() bool { return l.Stats().Nodes[0].Debts == 0 })
	t.Logf("%d grants of the other caller", grants)
}
