package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// The primaries of these tests have a replica, and restart from a snapshot that is older than the latest locks.

const (
	loadTime    = 4 * time.Second
	rejoinDelay = 2 * time.Second // for so long after that, a Cluster's primary refuses keys
)

var briefGuard = redlock.WithRestartGuard(redlock.GuardBrief)

func byURL(url string) opener {
	return func(t *testing.T, opts ...redlock.Option) *redlock.Locker { return openURLs(t, []string{url}, opts...) }
}

func byClient(node newClient) opener {
	return func(t *testing.T, opts ...redlock.Option) *redlock.Locker {
		return overClients(t, []redis.UniversalClient{node.connect(t)}, opts...)
	}
}

// slowRestart is the restart of a primary that loads data.
type slowRestart struct {
	primary *redistest.Server
	tag     string            // of keys on that primary
	kinds   map[string]opener // of clients
	holders []string          // the kinds whose locks must survive
	pause   time.Duration     // from the end of loading to the first vote under GuardBrief, at least
}

func (r slowRestart) run(t *testing.T) {
	needs(t, r.primary, 7, 0, "settings for slow loading")
	var held []*redlock.Lock
	holdMore := func() {
		for _, kind := range r.holders {
			held = append(held, take(t, r.kinds[kind](t), unused(r.tag+kind)))
		}
	}
	holdMore()
	r.primary.Snapshot(t, r.tag, loadTime)
	holdMore()
	rivals := make(map[string]*redlock.Locker)
	for kind, open := range r.kinds {
		rivals["running, "+kind] = open(t, briefGuard)
		take(t, rivals["running, "+kind], unused(r.tag))
	}

	watch := startWatch()
	loadedAfter := restartAndWatchLoading(t, r.primary)
	var group sync.WaitGroup
	for kind, open := range r.kinds {
		rivals["new with GuardBrief, "+kind] = open(t, briefGuard)
		group.Go(func() {
			t.Run("new, "+kind, func(t *testing.T) {
				awaitGrant(t, open(t), r.tag, briefTTL)
				require.GreaterOrEqual(t, time.Since(watch.begin), briefTTL)
			})
		})
	}
	for name, l := range rivals {
		group.Go(func() {
			t.Run(name, func(t *testing.T) {
				awaitGrant(t, l, r.tag, ampleTTL)
				require.GreaterOrEqual(t, time.Since(loadedAfter), r.pause)
			})
		})
	}
	group.Wait()
	for _, k := range held {
		(&witness{replicated: k}).keepsReplicated(t, watch)
	}
}

// restartAndWatchLoading returns when the server has loaded its data, with the latest time at which it had not.
func restartAndWatchLoading(t *testing.T, server *redistest.Server) (loadedAfter time.Time) {
	require.NoError(t, server.Kill())
	loadedAfter = time.Now()
	client, restarted := plainClient(t, server), make(chan error, 1)
	go func() { restarted <- server.Restart() }()
	for len(restarted) == 0 {
		if asked := time.Now(); redis.IsLoadingError(client.Ping(t.Context()).Err()) {
			loadedAfter = asked
		}
		time.Sleep(20 * time.Millisecond)
	}
	require.NoError(t, <-restarted)
	return loadedAfter
}

func TestServerOrSentinelSetThatLoadsDataKeepsItsHoldersAndVotesAfterTheGrace(t *testing.T) {
	long.Test(t)
	t.Parallel()
	set := redistest.SentinelSetForTest(t)
	plain := plainNode(set.Primary())
	slowRestart{
		primary: set.Primary(), tag: "key", pause: guard.Grace,
		holders: []string{"plain URL", "wrapper", "Sentinel URL", "failover client"},
		kinds: map[string]opener{
			"plain URL":       byURL(set.Primary().URL()),
			"wrapper":         byClient(func() redis.UniversalClient { return wrapper{plain()} }),
			"Sentinel URL":    byURL(set.URL()),
			"failover client": byClient(func() redis.UniversalClient { return redis.NewFailoverClient(set.Options()) }),
		},
	}.run(t)
}

// deniesGreetingKey acts like the ACL of a user with the right to the application's keys alone.
func deniesGreetingKey(command []string) redistest.Verdict {
	if isScript(command) && strings.HasPrefix(command[3], "redlock-greeting") {
		return redistest.Verdict{Error: "NOPERM No permissions to access a key"}
	}
	return redistest.Verdict{}
}

func slowRestartIn(t *testing.T, cluster *redistest.Cluster, holders ...string) slowRestart {
	plainly(t, cluster.Servers(), "cluster", "saveconfig")
	return slowRestart{
		primary: cluster.Primary(0), tag: tagOn(cluster, 0), pause: rejoinDelay + guard.Grace, holders: holders,
		kinds: map[string]opener{
			"Cluster URL":   byURL(cluster.URL()),
			"plain URL":     byURL(cluster.Primary(0).URL()),
			"wrapper":       byClient(clusterClients(cluster)["wrapper"]),
			"narrow rights": byClient(relayedCluster(cluster, "ClusterClient", redistest.RelayForTest(t, deniesGreetingKey))),
		},
	}
}

func TestClusterKeepsTheHoldersOfAPrimaryThatLoadsDataAndVotesAfterTheyHaveRestored(t *testing.T) {
	long.Test(t)
	t.Parallel()
	slowRestartIn(t, redistest.ReplicatedClusterForTest(t), "Cluster URL", "wrapper").run(t)
}

func TestClusterOfOneShardHasTheSamePauseHoweverItIsReached(t *testing.T) {
	long.Test(t)
	t.Parallel()
	slowRestartIn(t, redistest.OneShardClusterForTest(t)).run(t)
}

func TestClusterThatAllowsReadsWhileItIsDownHasTheSamePause(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.OneShardClusterForTest(t)
	cluster.Primary(0).AddArgs("--cluster-allow-reads-when-down", "yes")
	slowRestartIn(t, cluster).run(t)
}

// The other token is gone again before the holder's deadline, like that of a rival whose TTL is shorter than the load.
func TestClusterEndsAHolderThatFindsAnotherTokenAfterALoad(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	primary, key := cluster.Primary(0), tagOn(cluster, 0)
	needs(t, primary, 7, 0, "settings for slow loading")
	admin, held := plainClient(t, primary), take(t, openCluster(t, cluster), key)
	require.NoError(t, admin.Set(t.Context(), key, "a rival's token", ampleTTL).Err())
	primary.Snapshot(t, key, loadTime)
	cluster.Restart(0)
	// Each try to restore begins with a SET, so a second SET shows that the first try is over. A GET would prove nothing,
	// because it need not be the restore's.
	eventually(t, func() bool {
		var sets int
		stats := admin.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_set")
		_, _ = fmt.Sscanf(stats, "calls=%d", &sets) // the line is missing before the first SET
		return held.Err() != nil || sets >= 2
	}, "the restore has read the token")
	require.NoError(t, admin.Del(t.Context(), key).Err())
	eventually(t, func() bool { return errors.Is(held.Err(), redlock.ErrLost) })
}

func TestClusterEndsTheHoldersOfASilentPrimaryWhenAnotherRestartsFromASnapshot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ReplicatedClusterForTest(t)
	needs(t, cluster.Primary(0), 7, 0, "replication ID that outlasts a primary's restart")
	var isCutOff atomic.Bool
	options, silent := cluster.Options(), cluster.Primary(1)
	options.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if addr == silent.Addr() && isCutOff.Load() {
			return nil, errors.New("no route to host")
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	holder := deployment{func() redis.UniversalClient { return redis.NewClusterClient(options) }}.open(t)
	held := take(t, holder, tagOn(cluster, 1))
	cluster.Primary(0).Snapshot(t, tagOn(cluster, 0), 0)
	isCutOff.Store(true)
	plainly(t, []*redistest.Server{silent}, "client", "kill", "type", "normal")
	cluster.Restart(0)
	eventually(t, func() bool { return held.Err() != nil })
	assert.ErrorContains(t, held.Err(), "not restored in time")
}
