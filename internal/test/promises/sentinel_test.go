package promises

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
)

// withSentinelURLs returns the released versions whose Open takes the URL of a Sentinel set.
func withSentinelURLs(t *testing.T) []version {
	return slices.DeleteFunc(withReaders(t), func(v version) bool { return v == "28e6b86" })
}

// Beside other nodes, waiters are woken only if both versions choose the same gate, which depends on the set's name.
func TestVersionsExcludeAndWakeEachOtherOnASentinelSet(t *testing.T) {
	forEach(t, withSentinelURLs(t), func(t *testing.T, old version) {
		set := redistest.SentinelSetForTest(t)
		for _, others := range [][]*redistest.Server{nil, redistest.ForTest(t, 2)} {
			n := connect(t, append([]*redistest.Server{set.Primary()}, others...))
			n.urls[0] = set.URL()
			holder, waiter := n.peer(t, old, notPolling), n.peer(t, current, notPolling)
			for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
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
		name := "locks via " + set.Sentinels()[0].Addr()
		for _, v := range []version{old, current} {
			require.Contains(t, v.output(t, "redlock", "status", "a", "--json", "--node-timeout", "30s", "--nodes", set.URL()), name)
		}
	})
}
