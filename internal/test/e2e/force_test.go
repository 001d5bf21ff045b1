package e2e

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// requireForceFrees takes a key so many times, and frees it by force, in two rounds.
func requireForceFrees(t *testing.T, holder, operator *redlock.Locker, key string, n int, opts ...redlock.AcquireOption) {
	t.Helper()
	for range 2 {
		for range n {
			k, err := holder.Acquire(t.Context(), key, ampleTTL, append(opts, redlock.Wait(soon))...)
			require.NoError(t, err)
			k.Detach()
		}
		inspected(t, holder, key) // all nodes have answered the acquires by then
		freed, err := operator.ForceRelease(t.Context(), key, nil)
		require.NoError(t, err)
		require.Equal(t, n, freed)
	}
}

func TestRealServersOfEverySetUpAreFreedByForce(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, start := range map[string]func(t *testing.T) []string{
		"three nodes": func(t *testing.T) []string { return redistest.URLs(redistest.ForTest(t, 3)) },
		"one down": func(t *testing.T) []string {
			servers := redistest.ForTest(t, 3)
			require.NoError(t, servers[0].Kill())
			return redistest.URLs(servers)
		},
		"Sentinel": func(t *testing.T) []string { return []string{redistest.SentinelSetForTest(t).URL()} },
		"Cluster":  func(t *testing.T) []string { return []string{redistest.ClusterForTest(t).URL()} },
	} {
		t.Run(name, func(t *testing.T) {
			urls, prefix := start(t), redlock.WithKeyPrefix("app:")
			holder, operator := openURLs(t, urls, prefix, redlock.WithRestartGuard(redlock.GuardOff)), openURLs(t, urls, prefix)
			for _, key := range []string{"plain", "{tag}ged", "no}tag"} {
				requireForceFrees(t, holder, operator, key, 1)
				requireForceFrees(t, holder, operator, key, 3, redlock.Permits(1024))
				requireForceFrees(t, holder, operator, key, 3, redlock.Shared())
			}
		})
	}
}

func TestRealServersAreFreedByForceWithTheNarrowestRights(t *testing.T) {
	t.Parallel()
	servers := redistest.ForTest(t, 1)
	locks := []any{"~app:*", "+set", "+get", "+del", "+exists", "+pttl", "+pexpire", "+eval", "+evalsha", "+info"}
	addUser(t, servers, "locks", locks...)
	addUser(t, servers, "permits", append(locks, "~{app:*}:redlock-permit-*")...)
	addUser(t, servers, "readers", readerRights...)
	holder := openURLs(t, redistest.URLs(servers), redlock.WithKeyPrefix("app:"))
	requireForceFrees(t, holder, openAs(t, servers, "locks"), "orders", 1)
	requireForceFrees(t, holder, openAs(t, servers, "permits"), "orders", 3, redlock.Permits(3))
	requireForceFrees(t, holder, openAs(t, servers, "readers"), "orders", 3, redlock.Shared())
}

func TestRealServersKeepTheHolderThatRacesAForcedRelease(t *testing.T) {
	t.Parallel()
	lockers, ctx := settled(t, redistest.ForTest(t, 3), 2), t.Context()
	holder, operator := lockers[0], lockers[1]
	k, err := holder.TryAcquire(ctx, "orders", ampleTTL)
	require.NoError(t, err)
	for i := range long.Size(20, 500) {
		var racing sync.WaitGroup
		stuck := k.Token()
		racing.Go(func() {
			_, err := operator.ForceRelease(ctx, "orders", func(token string) bool { return token == stuck })
			assert.NoError(t, err)
		})
		time.Sleep(time.Duration(i%20) * 300 * time.Microsecond)
		_ = k.Release(ctx) // it may have been freed
		opts := []redlock.AcquireOption{redlock.Wait(soon)}
		if i%7 < 3 {
			opts = append(opts, redlock.Shared())
		}
		k, err = holder.Acquire(ctx, "orders", ampleTTL, opts...)
		racing.Wait()
		require.NoError(t, err)
		require.NoError(t, k.Renew(ctx, ampleTTL))
	}
}
