package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

func TestSentinelSetKeepsItsLocksWhileTheNewPrimaryWantsAReplica(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const ttl = 5 * time.Minute
	set := redistest.SentinelSetForTest(t)
	plain, fenced := openURLs(t, []string{set.URL()}), openURLs(t, []string{set.URL()}, redlock.WithFencing())
	var locks []*redlock.Lock
	hold := func(l *redlock.Locker, key string, opts ...redlock.AcquireOption) *redlock.Lock {
		k, err := l.Acquire(t.Context(), key, ttl, append(opts, redlock.Wait(soon))...)
		require.NoError(t, err)
		return k
	}
	locks = append(locks, hold(plain, "plain"), hold(fenced, "fenced"), hold(plain, "shared", redlock.Shared()))
	gone := []*redlock.Lock{hold(plain, "gone"), hold(fenced, "gone too")}
	require.NoError(t, plainClient(t, set.Primary()).Del(t.Context(), "gone", "gone too").Err())
	successor := plainClient(t, set.Servers()[1])
	set.Crash()
	require.NoError(t, successor.ConfigSet(t.Context(), "min-replicas-to-write", "1").Err())
	time.Sleep(3 * time.Second) // from then on, a failed restore is final
	set.Promote()
	eventually(t, func() bool { return gone[0].Err() != nil && gone[1].Err() != nil }, "the restores")
	require.NoError(t, successor.ConfigSet(t.Context(), "min-replicas-to-write", "0").Err())
	for _, k := range locks {
		require.NoError(t, k.Renew(t.Context(), ttl))
	}
}
