package promises

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// Several keys, because the gate depends on the key.
var gateKeys = []string{"a", "b", "c", "d", "e", "f"}

func TestVersionsExcludeAndWakeEachOtherOnOneServer(t *testing.T) {
	needsRelease(t)
	connect(t, redistest.ForTest(t, 1)).excludeAndWake(t, "a", "b")
}

func TestVersionsExcludeAndWakeEachOtherOnThreeServers(t *testing.T) {
	needsRelease(t)
	startNodes(t).excludeAndWake(t, gateKeys...)
}

// Beside other nodes, waiters are woken only if both versions choose the same gate, which depends on the set's name.
func TestVersionsExcludeAndWakeEachOtherOnASentinelSet(t *testing.T) {
	needsRelease(t)
	set := redistest.SentinelSetForTest(t)
	for _, others := range [][]*redistest.Server{nil, redistest.ForTest(t, 2)} {
		n := connect(t, append([]*redistest.Server{set.Primary()}, others...))
		n.urls[0] = set.URL()
		n.excludeAndWake(t, gateKeys...)
	}
	name := "locks via " + set.Sentinels()[0].Addr()
	for _, v := range []version{old, current} {
		require.Contains(t, v.output(t, "redlock", "status", "a", "--json", "--node-timeout", "30s", "--nodes", set.URL()), name)
	}
}

func TestVersionsExcludeAndWakeEachOtherInACluster(t *testing.T) {
	needsRelease(t)
	cluster := redistest.ClusterForTest(t)
	n := connect(t, cluster.Servers())
	n.urls = []string{cluster.URL()}
	n.clients, n.otherPrimaries = n.clients[:1], n.clients[1:]
	n.excludeAndWake(t, cluster.KeyOn(0, "a"), cluster.KeyOn(0, "b"))
}

// excludeAndWake passes each key from one version to a waiter of the other, which does not poll. The versions change
// roles after each key.
func (n nodes) excludeAndWake(t *testing.T, keys ...string) {
	holder, waiter := n.peer(t, old, notPolling), n.peer(t, current, notPolling)
	for _, key := range keys {
		holder.do("try", key)
		n.awaitAll(t, key)
		waiter.requireHeld(key)
		waiter.send("acquire", key)
		n.awaitListeners(t, key, 1)
		n.awaitQuiet(t)
		holder.do("release", key)
		waiter.wokenGrant()
		holder.requireHeld(key)
		waiter.do("release", key)
		holder, waiter = waiter, holder
	}
}
