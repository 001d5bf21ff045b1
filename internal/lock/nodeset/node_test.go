package nodeset_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport"
	"github.com/redlock-go/redlock/internal/wire"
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

// oldTenure is Sentinels that have named the same primary for an hour.
type oldTenure struct{ transport.Sentinels }

func (oldTenure) Tenure() (time.Duration, bool) { return time.Hour, true }

// The Sentinels have failed over and back while the Locker did not hear them.
func TestTheSentinelsOldTenureDoesNotDateALaterPromotionOfTheSameServer(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		id := wire.Identity{RunID: nodesOf(l).Node(0).Identity().RunID(), History: "abcdef12", Promoted: world.Now()}
		nodesOf(l).IdentifyBy(oldTenure{}, 0, id)
		_, err := l.TryAcquire(t.Context(), "orders", 2*time.Minute)
		require.ErrorContains(t, err, "may have failed over")
	})
}
