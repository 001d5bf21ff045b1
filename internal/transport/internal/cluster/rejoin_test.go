package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/transport/slotdate"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestALoadIsEvidentOnlyIfEveryRivalFindsThatPrimaryRefusingKeys(t *testing.T) {
	const down, denied = wire.Error("CLUSTERDOWN"), wire.Error("NOPERM")
	const loader, old = "1\nuptime_in_seconds:4", "2\nuptime_in_seconds:7"
	seen := clock.Now()
	evident, hidden := &slotdate.Load{EndedAfter: seen, IsEvident: true}, &slotdate.Load{EndedAfter: seen}
	for name, c := range map[string]struct {
		a, b    string
		refusal error
		after   time.Duration
		want    *slotdate.Load
	}{
		"the only young primary":       {loader, old, down, time.Second, evident},
		"another is about as young":    {loader, "2\nuptime_in_seconds:6", down, time.Second, hidden},
		"another is silent":            {loader, "", down, time.Second, hidden},
		"the user may not try a key":   {loader, old, denied, time.Second, evident},
		"it allows reads":              {loader, old, errOnlyReads, time.Second, evident},
		"the youngest primary serves":  {loader, old, nil, time.Second, hidden},
		"another run was seen loading": {"3\nuptime_in_seconds:4", old, down, time.Second, nil},
		"the load was 2 s ago":         {loader, old, down, 2 * time.Second, evident},
		"the load was longer ago":      {loader, old, down, 2001 * time.Millisecond, nil},
	} {
		loading := topologyOf(nil, "a", "b", map[string]string{"b": c.b})
		loading.find("a").loading = sighting{run: "1", sent: seen}
		back := topologyOf(loading, "a", "b", map[string]string{"a": c.a, "b": c.b})
		require.Equal(t, c.want, back.latestLoad(c.refusal, seen.Add(c.after)), name)
	}
}

func TestAPrimaryIsTriedWithAWriteInItsFirstSixMinutes(t *testing.T) {
	withShards(t, func(t *testing.T, c *Cluster, shards []*fakenode.Node) {
		shards[0].FailPrefix("PEXPIRE", "ERR only reads are served")
		for uptime, want := range map[string]error{"360": errOnlyReads, "361": nil} {
			p := primary{route: wire.KeyIn(0), id: wire.ReadInfo("uptime_in_seconds:" + uptime)}
			require.ErrorIs(t, c.tryWrite(t.Context(), p), want, uptime)
		}
	})
}

// The guard may have missed the first greeting of a run, for example because its reply came too late to date the start.
func TestAKnownRunThatWasNotTriedDoesNotClaimToTakeWrites(t *testing.T) {
	withHandOver(t, func(t *testing.T, h *handOver) {
		run := greet(t, h.Cluster).Greeting.Identity.RunID
		h.cfg.KnownRun = func() string { return run }
		require.Equal(t, wire.ServesReads, greet(t, h.Cluster).Greeting.Identity.Service)
	})
}
