package api

import (
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestAReplicaCountsAsAFailoverOnlyOnceItIsPromoted(t *testing.T) {
	for name, hooked := range map[string]bool{"own connection": false, "through the client": true} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				primary, replica := w.Nodes[0], w.Nodes[1]
				demote(replica, true)
				v := openWanderer(w, hooked)
				held := w.Hold(v.Locker, "leader", time.Hour)
				tryAt := func(server *world.Node, key string) error {
					v.moveTo(t, server)
					time.Sleep(time.Second)
					_, err := v.TryAcquire(t.Context(), key, time.Minute)
					return err
				}
				require.ErrorContains(t, tryAt(replica, "a"), "this node is a replica")
				require.NoError(t, tryAt(primary, "b"))
				require.NoError(t, held.Err())

				require.ErrorIs(t, tryAt(replica, "c"), redlock.ErrNoQuorum)
				time.Sleep(2 * time.Minute)
				replica.Answer(nil)
				_, err := v.TryAcquire(t.Context(), "d", time.Minute)
				require.ErrorContains(t, err, "vote withheld")
			})
		})
	}
}

// The address leads to a replica that accepts writes, and the user then loses the right to ask for the role.
func TestAReplicaThatStopsTellingItsRoleGrantsNothingUntilAPrimaryIsMet(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		primary, replica := w.Nodes[0], w.Nodes[1]
		demote(replica, true)
		l, r := openOverRoute(w)
		held := w.Hold(l, "leader", time.Hour)
		r.to.Store(replica)
		primary.Cut()
		time.Sleep(100 * time.Millisecond)
		w.Each(func(n *world.Node) {
			n.Answer(func(c *server.Peer, command string) bool {
				asksForRole := command == "INFO replication" || command == "INFO"
				if asksForRole {
					c.WriteError("ERR unsupported section")
				}
				return asksForRole
			})
		})
		time.Sleep(time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorContains(t, err, "this node is a replica")

		r.to.Store(primary)
		replica.Cut()
		time.Sleep(time.Second)
		w.Hold(l, "orders", time.Minute) // there was no failover, so the primary's vote is not withheld
		require.NoError(t, held.Err())
	})
}

func TestAnIdleLockerReportsAPromotedReplicaAsUp(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		demote(w.Nodes[0], false)
		l := w.Open()
		time.Sleep(time.Second)
		require.False(t, l.Stats().Nodes[0].Up)
		w.Nodes[0].Answer(nil)
		time.Sleep(3 * time.Second)
		require.True(t, l.Stats().Nodes[0].Up)
	})
}
