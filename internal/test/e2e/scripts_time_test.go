package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// withoutTime runs a test on one server for each way in which scripts can lack TIME.
func withoutTime(t *testing.T, test func(t *testing.T, d deployment, server *redistest.Server)) {
	t.Parallel()
	for name, args := range map[string][]string{
		"unknown command": {"--rename-command", "TIME", ""},
		"no permission":   nil,
		// Scripts may not call UNWATCH.
		"not allowed in scripts": {"--rename-command", "TIME", "", "--rename-command", "UNWATCH", "TIME"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := redistest.ForTest(t, 1, args...)[0]
			if args == nil {
				plainly(t, []*redistest.Server{server}, "acl", "setuser", "default", "-time")
			}
			test(t, deployment{plainNode(server)}, server)
		})
	}
}

const timeRefused = "the node refuses TIME"

func TestAllLocksButSharedOnesWorkWithoutTime(t *testing.T) {
	withoutTime(t, func(t *testing.T, d deployment, server *redistest.Server) {
		a, b := d.open(t), d.open(t)
		fencedA, fencedB := d.open(t, redlock.WithFencing()), d.open(t, redlock.WithFencing())
		excludesRenewsAndReleases(t, a, b, "plain")
		givesGrowingFences(t, fencedA, fencedB, "fences")
		givesEachPermitOnce(t, a, b, "permits")
		givesEachPermitOnce(t, fencedA, fencedB, "fenced permits")
		keepsTheKeyForMinHold(t, a, b, "hold")
		keepsTheKeyForMinHold(t, fencedA, fencedB, "fenced hold")
		locksKeysOfOneTagTogether(t, fencedA, fencedB)
		wakesWaitersInOrder(t, d, []*redistest.Server{server}, take(t, a, "waiters"))
	})
}

func TestReadersFailWithoutTimeAndNameIt(t *testing.T) {
	withoutTime(t, func(t *testing.T, d deployment, server *redistest.Server) {
		l := d.open(t)
		_, err := l.TryAcquire(t.Context(), "key", ampleTTL, redlock.Shared())
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, timeRefused)
		require.ErrorContains(t, err, "other locks work")
		take(t, l, "key")

		// Another user's readers are known by their marker.
		require.NoError(t, plainClient(t, server).Set(t.Context(), "read", wire.Readers, ampleTTL).Err())
		state := inspected(t, l, "read")
		require.True(t, state.Shared)
		require.ErrorContains(t, state.Nodes[0].Err, timeRefused)
	})
}

// A release that fails is sent again and again for a TTL.
func TestUndoOfAReaderSucceedsWithoutTime(t *testing.T) {
	withoutTime(t, func(t *testing.T, _ deployment, server *redistest.Server) {
		client, l := plainClient(t, server), openURLs(t, []string{server.URL()})
		settle(t, l)
		require.NoError(t, client.ConfigResetStat(t.Context()).Err())
		_, err := l.TryAcquire(t.Context(), "key", time.Minute, redlock.Shared())
		require.Error(t, err)
		require.NoError(t, l.Close()) // it sends what is owed
		calls := client.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_evalsha")
		require.Regexp(t, `failed_calls=1\b`, calls, "only the acquire fails")
	})
}

func TestCheckFindsNothingCriticalWithoutTimeAndNamesIt(t *testing.T) {
	withoutTime(t, func(t *testing.T, d deployment, server *redistest.Server) {
		report := checked(t, d.open(t, redlock.WithFencing()), []*redistest.Server{server})
		for _, f := range report.Findings {
			require.NotEqual(t, check.Critical, f.Severity, f.Text)
		}
		require.Contains(t, aboutReaders(t, report), timeRefused)
	})
}
