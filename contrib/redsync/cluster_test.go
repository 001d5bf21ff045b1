package redsync_test

import (
	"context"
	"testing"
	"time"

	goredislib "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// prefixHook puts its text before all keys, in and outside pipelines.
type prefixHook string

func (p prefixHook) rename(cmds ...goredislib.Cmder) {
	for _, cmd := range cmds {
		for i, key := range wire.KeysOf(cmd.Args()) {
			cmd.Args()[wire.FirstKeyIndex(cmd.Args())+i] = string(p) + key
		}
	}
}

func (prefixHook) DialHook(next goredislib.DialHook) goredislib.DialHook { return next }

func (p prefixHook) ProcessHook(next goredislib.ProcessHook) goredislib.ProcessHook {
	return func(ctx context.Context, cmd goredislib.Cmder) error {
		p.rename(cmd)
		return next(ctx, cmd)
	}
}

func (p prefixHook) ProcessPipelineHook(next goredislib.ProcessPipelineHook) goredislib.ProcessPipelineHook {
	return func(ctx context.Context, cmds []goredislib.Cmder) error {
		p.rename(cmds...)
		return next(ctx, cmds)
	}
}

func TestOnARealClusterAMutexHasTheKeyThatItsClientNames(t *testing.T) {
	cluster := redistest.ClusterForTest(t)
	connect := func(t *testing.T, prefix string) *goredislib.ClusterClient {
		client := goredislib.NewClusterClient(cluster.Options())
		t.Cleanup(func() { _ = client.Close() })
		if prefix != "" {
			client.AddHook(prefixHook(prefix))
		}
		return client
	}
	for name, prefix := range map[string]string{"without hooks": "", "with a prefix hook": "app:"} {
		t.Run(name, func(t *testing.T) {
			ctx, raw, rs := t.Context(), connect(t, ""), over(t, connect(t, prefix))
			for i := range redistest.Primaries {
				stored := cluster.KeyOn(i, prefix+"job")
				key := stored[len(prefix):]
				m := rs.NewMutex(key, redsync.WithExpiry(time.Minute))
				require.NoError(t, m.TryLock())
				require.Equal(t, m.Value(), raw.Get(ctx, stored).Val())
				require.False(t, raw.SetNX(ctx, stored, "theirs", time.Minute).Val())

				require.True(t, raw.Expire(ctx, stored, 30*time.Second).Val())
				extended, err := m.Extend()
				require.NoError(t, err)
				require.True(t, extended)
				require.Greater(t, raw.PTTL(ctx, stored).Val(), 30*time.Second)

				// This Redsync has taken no lock, so its first command is the release.
				unlocked, err := over(t, connect(t, prefix)).NewMutex(key, redsync.WithValue(m.Value())).Unlock()
				require.NoError(t, err)
				require.True(t, unlocked)

				require.True(t, raw.SetNX(ctx, stored, "theirs", time.Minute).Val())
				require.IsType(t, &redsync.ErrTaken{}, rs.NewMutex(key).TryLock())
			}
		})
	}
}
