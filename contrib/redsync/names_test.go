package redsync_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestAHookThatRenamesKeysInAllCommandsApplies(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		hook.AddEverywhere(client, hook.Renaming("tenant:"))
		m := over(t, client).NewMutex("job")
		require.NoError(t, m.Lock())
		require.Equal(t, m.Value(), node.Value("tenant:job"))
		_, err := m.Unlock()
		require.NoError(t, err)
		require.Empty(t, node.Value("tenant:job"))
	})
}

func TestLockFailsAtOnceIfRedsyncWouldLockAnotherKey(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		client := node.Client()
		client.AddHook(hook.Single(hook.Renaming("app:")))
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		begin := time.Now()
		err := over(t, client).NewMutex("job").LockContext(ctx)
		require.NotErrorIs(t, err, redsync.ErrFailed)
		require.ErrorContains(t, err, "in both ProcessHook and ProcessPipelineHook")
		require.Less(t, time.Since(begin), 50*time.Millisecond)
	})
}

func TestAClientsNamesAreNotCheckedAgainAfterARest(t *testing.T) {
	onOneNode(t, func(t *testing.T, node *redlocktest.Node) {
		var checks atomic.Int32
		client := node.Client()
		client.AddHook(hook.Single(func(ctx context.Context, cmds []goredislib.Cmder, next goredislib.ProcessPipelineHook) error {
			if cmds[0].Name() == "set" {
				checks.Add(1)
			}
			return next(ctx, cmds)
		}))
		for range 3 {
			require.NoError(t, cycle(over(t, client).NewMutex("job")))
			time.Sleep(time.Minute)
		}
		require.EqualValues(t, 2, checks.Load(), "one check tries a side key, and then the lock's key")
	})
}
