package api

import (
	"testing"
	"time"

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
