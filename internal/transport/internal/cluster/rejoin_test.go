package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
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
		"the user may not try a key":   {loader, old, denied, time.Second, nil},
		"it allows reads":              {loader, old, errOnlyReads, time.Second, nil},
		"the youngest primary serves":  {loader, old, nil, time.Second, hidden},
		"another run was seen loading": {"3\nuptime_in_seconds:4", old, down, time.Second, nil},
		"the load was long ago":        {loader, old, down, time.Minute, nil},
	} {
		loading := topologyOf(nil, "a", "b", map[string]string{"b": c.b})
		loading.find("a").loading = sighting{run: "1", sent: seen}
		back := topologyOf(loading, "a", "b", map[string]string{"a": c.a, "b": c.b})
		require.Equal(t, c.want, back.latestLoad(c.refusal, seen.Add(c.after)), name)
	}
}
