package e2e

import (
	"fmt"
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

const intactKey = "redlock-greeting-intact"

func replicationField(t *testing.T, s *redistest.Server, name string) string {
	c := briefClient(s)
	defer func() { _ = c.Close() }()
	return c.InfoMap(t.Context(), "replication").Item("Replication", name)
}

// declareIntact stores all that a server tells about itself, so that no id of its run may count for a later run.
// It returns that value, and a Locker that has got a lock because of it.
func declareIntact(t *testing.T, s *redistest.Server) (value string, l *redlock.Locker) {
	t.Helper()
	c := plainClient(t, s)
	value, err := c.Info(t.Context()).Result()
	require.NoError(t, err)
	require.NoError(t, c.Set(t.Context(), intactKey, value, 0).Err())
	l = openURLs(t, []string{s.URL()})
	_, err = l.TryAcquire(t.Context(), "before", time.Hour)
	require.NoError(t, err)
	return value, l
}

// requireVoid requires that a server still has a declaration, and yet grants nothing to a new Locker, nor to the running ones.
func requireVoid(t *testing.T, s *redistest.Server, value string, running ...*redlock.Locker) {
	t.Helper()
	c := plainClient(t, s)
	eventually(t, func() bool { return c.Get(t.Context(), intactKey).Val() == value }, "the server has the declaration")
	offer := "SET " + intactKey + " " + replicationField(t, s, "master_replid")[:8]
	for _, l := range append(running, openURLs(t, []string{s.URL()})) {
		var err error
		eventually(t, func() bool { // a running Locker must first connect again
			_, err = l.TryAcquire(t.Context(), "after", time.Hour)
			return err == nil || strings.Contains(err.Error(), offer)
		}, "an error with the present code")
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	}
}

// replicate makes replica follow primary, and waits until it has all that was written before.
func replicate(t *testing.T, replica, primary *redistest.Server) {
	t.Helper()
	host, port, err := net.SplitHostPort(primary.Addr())
	require.NoError(t, err)
	c := plainClient(t, replica)
	require.NoError(t, c.Do(t.Context(), "replicaof", host, port).Err())
	mark := time.Now().String()
	require.NoError(t, plainClient(t, primary).Set(t.Context(), "mark", mark, 0).Err())
	eventually(t, func() bool { return c.Get(t.Context(), "mark").Val() == mark }, "the replica has caught up")
}

func TestDeclarationDoesNotOutliveItsRunOnDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, args := range map[string][]string{"snapshot": nil, "append-only file": redistest.Persistent()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.FreshForTest(t, 1, args...)[0]
			value, running := declareIntact(t, server)
			if name == "snapshot" {
				require.NoError(t, plainClient(t, server).Save(t.Context()).Err())
			}
			require.NoError(t, server.Kill())
			require.NoError(t, server.Restart())
			requireVoid(t, server, value, running)
		})
	}
}

func TestDeclarationOutlivesNeitherAPromotionNorAFailoverAndBack(t *testing.T) {
	long.Test(t)
	t.Parallel()
	servers := redistest.FreshForTest(t, 2, "--repl-diskless-sync-delay", "0")
	first, second := servers[0], servers[1]
	promote := func(s *redistest.Server) { // as a Sentinel does
		c := plainClient(t, s)
		require.NoError(t, c.Do(t.Context(), "replicaof", "no", "one").Err())
		require.NoError(t, c.Do(t.Context(), "client", "kill", "type", "normal").Err())
	}
	replicate(t, second, first)
	value, running := declareIntact(t, first)
	replicate(t, second, first)

	promote(second)
	requireVoid(t, second, value)

	replicate(t, first, second)
	promote(first)
	requireVoid(t, first, value, running)
}

func TestAClusterCanBeDeclaredAfterItHasGainedAShardButNotAfterItHasLostOne(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const ttl = 2 * time.Minute // only the error of a long pause offers a declaration
	cluster := redistest.ClusterForTest(t)
	joiner, key := cluster.AddPrimary(redistest.ForTest), tagOn(cluster, 0)
	admin := redis.NewClusterClient(cluster.Options())
	t.Cleanup(func() { _ = admin.Close() })
	offer := regexp.MustCompile(`SET ` + intactKey + ` (\w+)`)
	nextPause := func(l *redlock.Locker) (text string) {
		eventually(t, func() bool {
			_, err := l.TryAcquire(t.Context(), unused(key), ttl)
			text = fmt.Sprint(err)
			return strings.Contains(text, "ends by itself")
		}, "a pause")
		return text
	}

	before := openCluster(t, cluster)
	awaitGrant(t, before, key, ttl)
	cluster.MoveSlot(key, joiner, func(string) {})
	code := offer.FindStringSubmatch(nextPause(before))
	require.NotNil(t, code)
	require.NoError(t, admin.Set(t.Context(), intactKey, code[1], 0).Err())
	awaitGrant(t, before, key, ttl)

	after := openCluster(t, cluster)
	awaitGrant(t, after, key, ttl)
	cluster.MoveSlot(key, 0, func(string) {})
	require.NotRegexp(t, offer, nextPause(after))
}
