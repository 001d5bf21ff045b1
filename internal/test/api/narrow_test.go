package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Each case leaves the node with something that is sent again on every new connection, and takes longer than the node timeout.
func TestANodeBehindANarrowLinkReturns(t *testing.T) {
	var keys []string
	for i := range 600 {
		keys = append(keys, fmt.Sprint("lock:customer:order:", 1000000+i))
	}
	hold := []redlock.AcquireOption{redlock.MinHold(time.Hour)}
	for name, c := range map[string]struct {
		engine    string
		keys      []string
		opts      []redlock.AcquireOption
		staysHeld bool
	}{
		"releases":            {engine: "Open", keys: keys},
		"a pipeline of those": {engine: "New, hidden", keys: keys},
		"a reader's script":   {engine: "Open", keys: keys[:1], opts: []redlock.AcquireOption{shared}},
		"a hold":              {engine: "Open", keys: keys, opts: hold},
		"a restore":           {engine: "Open", keys: keys, staysHeld: true},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l, narrow := bothEngines[c.engine](w), w.Nodes[0]
				k := w.HoldAll(l, c.keys, time.Hour, c.opts...)
				time.Sleep(time.Second)
				narrow.Stop()
				if !c.staysHeld {
					require.NoError(t, k.Release(t.Context()))
				}
				time.Sleep(time.Second)
				node := seam.LayersOf(l).Nodes.Node(0)
				ended := node.Ended()
				narrow.Up.Limit(30_000)
				narrow.StartEmpty()
				time.Sleep(15 * time.Second)
				require.LessOrEqual(t, node.Ended()-ended, uint32(5), "connections")
				require.NoError(t, node.Err())
				require.Zero(t, node.Stats().Debts)
				require.Equal(t, c.staysHeld || name == "a hold", narrow.Value(c.keys[0]) != "")
				for _, command := range narrow.Commands("EVALSHA " + world.ReleaseScript.SHA) {
					require.LessOrEqual(t, strings.Count(command, "lock:"), 32, "debts in one command")
				}
			})
		})
	}
}
