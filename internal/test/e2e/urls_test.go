package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// requireHandOver lets a second Locker wait for a key, and get it from the first.
func requireHandOver(t *testing.T, url string) {
	t.Helper()
	first, second := openURLs(t, []string{url}), openURLs(t, []string{url})
	k, err := first.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(time.Minute))
	require.NoError(t, err)
	release := redlock.OnWait(func(error) { _ = k.Release(t.Context()) })
	k, err = second.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(30*time.Second), release)
	require.NoError(t, err)
	require.NoError(t, k.Release(t.Context()))
	require.NoError(t, first.Close())
	require.NoError(t, second.Close())
}

func requireNoConnectionOf(t *testing.T, user string, servers []*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		admin := plainClient(t, s)
		eventually(t, func() bool { return !strings.Contains(admin.ClientList(t.Context()).Val(), "user="+user) }, s)
	}
}

func findingsOf(t *testing.T, l *redlock.Locker) (codes []string) {
	t.Helper()
	report, err := l.Check(t.Context())
	require.NoError(t, err)
	for _, f := range report.Findings {
		codes = append(codes, f.Code)
	}
	return codes
}

func TestClusterIsOpenedByItsURL(t *testing.T) {
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	redistest.DemandLogin(t, cluster.Servers(), "locks", "secret")
	requireHandOver(t, strings.Replace(cluster.URL(), "://", "://locks:secret@", 1))
	requireNoConnectionOf(t, "locks", cluster.Servers())
}

func TestSentinelSetIsOpenedByItsURLWithBothPasswords(t *testing.T) {
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	redistest.DemandLogin(t, set.Servers(), "locks", "secret")
	plainly(t, set.Sentinels(), "acl", "setuser", "watcher", "on", ">hidden", "&*", "+@all")
	url := func(sentinelsPassword string) string {
		return strings.Replace(set.URL(), "://", "://watcher:"+sentinelsPassword+"@", 1) + "&username=locks&password=secret"
	}
	requireHandOver(t, url("hidden"))
	requireNoConnectionOf(t, "locks", set.Servers())
	requireNoConnectionOf(t, "watcher", set.Sentinels())

	_, err := openURLs(t, []string{url("mistyped")}).TryAcquire(t.Context(), "orders", time.Minute)
	require.ErrorContains(t, err, "WRONGPASS")
	require.NotRegexp(t, "mistyped|secret", err.Error())

	require.NotContains(t, findingsOf(t, openURLs(t, []string{url("hidden")})), "sentinel-timeout")
	own := redis.NewFailoverClient(set.Options())
	t.Cleanup(func() { _ = own.Close() })
	require.Contains(t, findingsOf(t, overClients(t, []redis.UniversalClient{own})), "sentinel-timeout")
}
