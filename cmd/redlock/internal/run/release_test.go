package run

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestOnlyAMajorityConfirmsAHold(t *testing.T) {
	for _, c := range []struct {
		nodes, withHold int
		want            error
	}{{3, 1, errNotConfirmed}, {3, 2, nil}, {4, 2, errNotConfirmed}, {4, 3, nil}} {
		world.Run(t, c.nodes, func(t *testing.T, w *world.World) {
			r := &run{locker: w.Open(), keptUntil: time.Now().Add(time.Second)}
			r.nodes.Nodes = slices.Repeat([]string{"localhost"}, c.nodes)
			lock := w.Hold(r.locker, "job", time.Minute)
			for _, f := range w.Nodes[:c.withHold] {
				f.Store("job", wire.Released(lock.Owner(), lock.Token()), time.Minute)
			}
			require.ErrorIs(t, r.awaitHold(lock), c.want, "%+v", c)
		})
	}
}
