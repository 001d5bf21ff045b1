package redlocktest_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestTenPodsRunFiveExportsAtATime(t *testing.T) {
	t.Parallel()
	for fault, happens := range map[string]func(redlocktest.Set){
		"none":              func(redlocktest.Set) {},
		"one node stops":    func(n redlocktest.Set) { n[0].Stop() },
		"one node hangs":    func(n redlocktest.Set) { n[1].Hang() },
		"all restart empty": redlocktest.Set.RestartEmpty,
	} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, 3)
				time.AfterFunc(2*time.Second, func() { happens(nodes) })
				var busy [5]atomic.Bool
				export := func(_ context.Context, lock *redlock.Lock) error {
					assert.False(t, busy[lock.Permit()].Swap(true), "two hold permit %d", lock.Permit())
					time.Sleep(15 * time.Second)
					busy[lock.Permit()].Store(false)
					return nil
				}
				var pods sync.WaitGroup
				begin := time.Now()
				for range 10 {
					locker := nodes.Locker()
					pods.Go(func() {
						assert.NoError(t, locker.Do(t.Context(), "exports", 10*time.Second, export,
							redlock.Permits(5), redlock.Wait(time.Minute)))
					})
				}
				pods.Wait()
				require.Equal(t, 30*time.Second, time.Since(begin).Truncate(15*time.Second), "two shifts of five")
			})
		})
	}
}

func TestFaultsReachEveryPermit(t *testing.T) {
	for _, fault := range []func(redlocktest.Set){
		redlocktest.Set.Forget, func(n redlocktest.Set) { n.FastForward(time.Minute) },
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := redlocktest.Nodes(t, 3)
			ctx, locker := t.Context(), nodes.Locker()
			var locks [3]*redlock.Lock
			for range locks {
				lock, err := locker.TryAcquire(ctx, "exports", 10*time.Second, redlock.Permits(3))
				require.NoError(t, err)
				locks[lock.Permit()] = lock
			}
			never := func(context.Context, *redlock.Lock) error { panic("a fourth holder") }
			require.ErrorIs(t, locker.TryDo(ctx, "exports", 10*time.Second, never, redlock.Permits(3)), redlock.ErrHeld)
			time.Sleep(time.Second)
			states, err := locker.InspectPermits(ctx, "exports", 3)
			require.NoError(t, err)
			for permit, key := range []string{"exports", "{exports}:redlock-permit-1", "{exports}:redlock-permit-2"} {
				require.Equal(t, locks[permit].Token(), states[permit].Token)
				require.Equal(t, locks[permit].Token(), nodes[0].Value(key))
				require.Positive(t, nodes[0].TTL(key))
			}
			fault(nodes)
			for _, lock := range locks {
				require.ErrorIs(t, lock.Renew(ctx, 10*time.Second), redlock.ErrLost)
			}
		})
	}
}
