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

func TestReportsRunTogetherButNotDuringTheMigration(t *testing.T) {
	t.Parallel()
	for fault, happens := range map[string]func(redlocktest.Set){
		"none":              func(redlocktest.Set) {},
		"one node stops":    func(n redlocktest.Set) { n[0].Stop() },
		"one node hangs":    func(n redlocktest.Set) { n[1].Hang() },
		"all restart empty": redlocktest.Set.RestartEmpty,
	} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const ttl = 10 * time.Second
				ctx, nodes := t.Context(), redlocktest.Nodes(t, 3)
				time.AfterFunc(2*time.Second, func() { happens(nodes) })
				var running atomic.Int32
				report := func(context.Context, *redlock.Lock) error {
					running.Add(1)
					defer running.Add(-1)
					time.Sleep(15 * time.Second)
					return nil
				}
				var pods sync.WaitGroup
				for range 3 {
					locker := nodes.Locker()
					pods.Go(func() { assert.NoError(t, locker.Do(ctx, "db", ttl, report, redlock.Shared())) })
				}
				time.Sleep(time.Second)
				assert.EqualValues(t, 3, running.Load())
				migrate := func(context.Context, *redlock.Lock) error {
					assert.Zero(t, running.Load())
					return nil
				}
				assert.NoError(t, nodes.Locker().Do(ctx, "db", ttl, migrate, redlock.Wait(time.Minute)))
				pods.Wait()
			})
		})
	}
}

func TestEachReaderExpiresInItsOwnTime(t *testing.T) {
	for name, pass := range map[string]func(redlocktest.Set, time.Duration){
		"sleep":        func(_ redlocktest.Set, d time.Duration) { time.Sleep(d) },
		"fast forward": redlocktest.Set.FastForward,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				nodes := redlocktest.Nodes(t, 3)
				ctx, locker := t.Context(), nodes.Locker()
				short, err := locker.TryAcquire(ctx, "db", 10*time.Second, redlock.Shared())
				require.NoError(t, err)
				long, err := locker.TryAcquire(ctx, "db", time.Minute, redlock.Shared())
				require.NoError(t, err)
				time.Sleep(time.Second)
				pass(nodes, 19*time.Second)

				state, err := locker.Inspect(ctx, "db")
				require.NoError(t, err)
				require.Len(t, state.Readers, 1)
				require.Equal(t, long.Token(), state.Readers[0].Token)
				require.InDelta(t, 40, state.Readers[0].TTL.Seconds(), 0.1)
				require.InDelta(t, 40, nodes[0].TTL("db").Seconds(), 0.1)
				require.Equal(t, state.Token, nodes[0].Value("db"))
				require.ErrorIs(t, short.Renew(ctx, 10*time.Second), redlock.ErrLost)
			})
		})
	}
}

func TestForgetEndsReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		reader, err := nodes.Locker().TryAcquire(t.Context(), "db", time.Minute, redlock.Shared())
		require.NoError(t, err)
		time.Sleep(time.Second)
		nodes[:2].Forget()
		require.ErrorIs(t, reader.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}
