package redlockprom

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestEachStartOfAScheduledJobIsCountedOnceByItsOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, c := redlocktest.Nodes(t, 1), New(KeyLabel(func(key string) string { return key }))
		l := nodes.Locker(redlock.WithTrace(redlock.JoinTraces(c.Trace())))
		_, err := l.TryAcquire(t.Context(), "read", time.Hour, redlock.Shared())
		require.NoError(t, err)
		require.NoError(t, nodes[0].Client().Set(t.Context(), "stuck", "data", 0).Err())
		for _, key := range []string{"free", "free", "read", "stuck"} {
			_, _ = l.TryAcquire(t.Context(), key, ttl, redlock.Scheduled(time.Minute, 0))
		}
		all := sums(t, c)
		for _, labels := range []string{"free acquired", "free held", "read missed", "stuck missed"} {
			require.EqualValues(t, 1, all["scheduled_total "+labels], labels)
		}
		require.Zero(t, all["scheduled_total read acquired"])
	})
}
