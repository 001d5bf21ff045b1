package nodeset_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The uptime in a reply that has waited for seconds says too little about when the server started.
func TestLateReplyDoesNotIdentifyANewServer(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		const info = "run_id:new\r\nuptime_in_seconds:0\r\n"
		l := w.Open()
		require.False(t, nodesOf(l).Identify(0, info, world.Now().Add(-3*time.Second)))
		require.True(t, nodesOf(l).Identify(0, info, world.Now()))
	})
}

func TestServerThatRanBesideTheFormerHasNoVote(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(4 * time.Second)
		w.Nodes[0].Store("orders", "other", time.Second)
		_, err := l.TryAcquire(t.Context(), "orders", time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		nodesOf(l).Identify(0, "run_id:another\nuptime_in_seconds:3", world.Now())
		_, err = l.TryAcquire(t.Context(), "free", time.Second)
		require.ErrorContains(t, err, "vote withheld")
	})
}

func TestKnownNodeWithoutARunIDIsAskedAgain(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.False(t, nodesOf(l).Identify(0, "redis_version:7.0.15", world.Now()))
	})
}
