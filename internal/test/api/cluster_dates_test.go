package api

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// poseAsClusterPrimary makes a node tell what a primary in cluster mode does. It returns its count of MIGRATE.
func poseAsClusterPrimary(f *world.Node, hidesCounts bool) *atomic.Int32 {
	migrations := new(atomic.Int32)
	f.Answer(clusterPrimarysInfo(f, hidesCounts, migrations))
	return migrations
}

func clusterPrimarysInfo(f *world.Node, hidesCounts bool, migrations *atomic.Int32) func(*server.Peer, string) bool {
	return func(c *server.Peer, command string) bool {
		switch {
		case command == "INFO":
			const text = "redis_mode:cluster\r\nrun_id:%s\r\nuptime_in_seconds:%d\r\nrole:master\r\n# Errorstats\r\n"
			c.WriteBulk(fmt.Sprintf(text, f.RunID(), time.Since(f.Started())/time.Second))
		case command != "INFO commandstats":
			return false
		case hidesCounts:
			c.WriteError("ERR unsupported section")
		default:
			c.WriteBulk(fmt.Sprintf("# Commandstats\r\ncmdstat_migrate:calls=%d\r\n", migrations.Load()))
		}
		return true
	}
}

func TestARestartPausesAnotherPrimaryOnlyIfThatMayHaveExportedKeysLately(t *testing.T) {
	for name, test := range map[string]struct {
		exportedAgo                time.Duration
		hidesCounts, moves, pauses bool
	}{
		"just before":  {exportedAgo: time.Second, pauses: true},
		"within a TTL": {exportedAgo: 50 * time.Second, pauses: true},
		"long before":  {exportedAgo: 2 * time.Minute},
		"unknown":      {exportedAgo: 2 * time.Minute, hidesCounts: true, pauses: true},
		"a whole slot": {exportedAgo: 2 * time.Minute, moves: true, pauses: true},
	} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			migrations := poseAsClusterPrimary(w.Nodes[0], test.hidesCounts)
			poseAsClusterPrimary(w.Nodes[1], test.hidesCounts)
			l := openSharded(w)
			time.Sleep(2 * time.Minute)
			migrations.Add(1)
			time.Sleep(test.exportedAgo)
			w.Nodes[1].RestartEmpty()
			time.Sleep(7 * time.Second)

			_, err := l.TryAcquire(t.Context(), wire.KeyIn(wire.Slots-1), time.Minute)
			require.ErrorContains(t, err, "vote withheld", name)
			if test.moves { // only the vote itself shows that the slot now belongs to the restarted primary
				failContaining(w.Nodes[0], " "+wire.KeyIn(0), "MOVED 0 "+w.Nodes[1].Addr)
			}
			_, err = l.TryAcquire(t.Context(), wire.KeyIn(0), time.Minute)
			if test.pauses {
				require.ErrorContains(t, err, "vote withheld", name)
			} else {
				require.NoError(t, err, name)
			}
		})
	}
}
