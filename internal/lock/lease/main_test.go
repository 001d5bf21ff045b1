package lease_test

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestMain(m *testing.M) {
	lease.InWorld = inWorld
	lease.Scripts = seam.Scripts
	lease.ErrNoQuorum = redlock.ErrNoQuorum
	world.Main(m)
}

// inWorld is world.Run for the tests inside package lease.
func inWorld(t *testing.T, nodes int, test func(*testing.T, *lease.World)) {
	t.Helper()
	world.Run(t, nodes, func(t *testing.T, w *world.World) {
		inner := &lease.World{
			Count:        w.Count,
			RequireNoKey: w.RequireNoKey,
			Open:         func() *lease.Table { return tableOf(w.Open()) },
			OpenHidden:   func() *lease.Table { return tableOf(w.OpenHidden()) },
			Hold: func(key string, ttl time.Duration) *lease.Lease {
				return seam.LeaseOf(w.Hold(w.Open(), key, ttl))
			},
			HoldAutoRenewed: func(key string, ttl time.Duration) *lease.Lease {
				return seam.LeaseOf(w.Hold(w.Open(), key, ttl, redlock.AutoRenew()))
			},
		}
		for _, f := range w.Nodes {
			inner.Nodes = append(inner.Nodes, lease.Node{Node: f.Node, Store: f.Store})
		}
		test(t, inner)
	})
}

func tableOf(l *redlock.Locker) *lease.Table { return seam.LayersOf(l).Leases }
