package e2e

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/redistest"
)

// These tests apply the documented rules of managed services to real servers.

var clusterKinds = []string{"ClusterClient", "wrapper"}

func isScript(command []string) bool { return strings.HasPrefix(strings.ToLower(command[0]), "eval") }

// forbidsInfoInScripts is a rule of Redis Cloud and Redis Software.
func forbidsInfoInScripts(command []string) redistest.Verdict {
	if isScript(command) && strings.Contains(command[1], "'INFO'") {
		return redistest.Verdict{Error: "ERR This Redis command is not allowed from script"}
	}
	return redistest.Verdict{}
}

// ElastiCache Serverless refuses a script without a key, and CLUSTER SLOTS in a script crashes Valkey 8.0.0.
func TestClusterAndServerGetNoScriptThatLacksAKeyOrCallsCLUSTER(t *testing.T) {
	t.Parallel()
	cluster, server := redistest.ClusterForTest(t), redistest.ForTest(t, 1)[0]
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		if isScript(command) && (command[2] == "0" || strings.Contains(command[1], "CLUSTER")) {
			t.Errorf("%.100q", command)
		}
		return redistest.Verdict{}
	})
	plain := func() redis.UniversalClient {
		return redis.NewClient(&redis.Options{Addr: server.Addr(), Dialer: relay.Dial})
	}
	for _, node := range []newClient{
		plain, func() redis.UniversalClient { return wrapper{plain()} },
		relayedCluster(cluster, "ClusterClient", relay), relayedCluster(cluster, "wrapper", relay),
	} {
		a, b := deployment{node}.open(t), deployment{node}.open(t)
		excludesRenewsAndReleases(t, a, b, unused("key"))
		_, err := a.Check(t.Context())
		require.NoError(t, err)
	}
}

func TestClusterThatForbidsINFOInScriptsIsGuardedThroughItsClient(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	relay := redistest.RelayForTest(t, forbidsInfoInScripts)
	var lockers [redistest.Primaries]*redlock.Locker
	for i := range lockers {
		lockers[i] = deployment{relayedCluster(cluster, clusterKinds[i%len(clusterKinds)], relay)}.open(t)
		require.Empty(t, lockers[i].Stats().Nodes[0].Unguarded)
	}
	excludesRenewsAndReleases(t, lockers[0], lockers[1], unused("key"))
	for i, l := range lockers {
		cluster.Restart(i)
		eventually(t, func() bool {
			_, err := l.TryAcquire(t.Context(), cluster.KeyOn(i, unused("key")), ampleTTL)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			return l.Stats().Nodes[0].Restarts > 0
		})
	}
}

// The client still takes the former primary for the owner of the slot, and that is as it was.
func TestClusterThatForbidsINFOInScriptsCountsNoVoteOfAnUnknownPrimary(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	var isStale atomic.Bool
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		if command[0] == "cluster" && isStale.Load() {
			return redistest.Verdict{Error: "BUSY"}
		}
		return forbidsInfoInScripts(command)
	})
	l, key := deployment{relayedCluster(cluster, "ClusterClient", relay)}.open(t), cluster.KeyOn(0, "key")
	isStale.Store(true)
	cluster.MoveSlotToNewPrimary(key, func(string) {})
	_, err := l.TryAcquire(t.Context(), key, ampleTTL)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
}

// syncBuffer is a log.
type syncBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

func TestClusterThatHidesItsPrimariesHasNoVoteUntilItTells(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := redistest.ClusterForTest(t)
	for _, kind := range clusterKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			var allowed atomic.Bool
			relay := redistest.RelayForTest(t, func(command []string) (v redistest.Verdict) {
				if command[0] == "info" && !allowed.Load() {
					v.Error = "ERR unsupported section"
				}
				return v
			})
			d := deployment{relayedCluster(cluster, kind, relay)}
			l := overClients(t, []redis.UniversalClient{d[0].connect(t)})
			_, err := l.TryAcquire(t.Context(), unused("key"), time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "ERR unsupported section")
			require.ErrorContains(t, err, "GuardOff")
			report, err := l.Check(t.Context())
			require.NoError(t, err)
			require.True(t, slices.ContainsFunc(report.Findings, func(f check.Finding) bool {
				return f.Code == "vote-withheld" && f.Severity == check.Critical
			}), "%v", report.Findings)

			off := redlock.WithRestartGuard(redlock.GuardOff)
			excludesRenewsAndReleases(t, d.open(t, off), d.open(t, off), unused("key"))

			allowed.Store(true)
			eventually(t, func() bool { return l.Stats().Nodes[0].Up })
			take(t, l, unused("key"))
		})
	}
}
