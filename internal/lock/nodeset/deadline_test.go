package nodeset_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestARoundNeverWaitsLongerThanTheNodeTimeoutOrAQuarterOfTheTTL(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		const timeout, minTTL = 200 * time.Millisecond, 10 * time.Millisecond
		nodes := nodesOf(w.Open(redlock.WithNodeTimeout(timeout)))
		require.Equal(t, timeout, nodes.TimeoutFor(10*time.Second))
		require.Equal(t, timeout, nodes.TimeoutFor(800*time.Millisecond))
		require.Equal(t, 199*time.Millisecond, nodes.TimeoutFor(796*time.Millisecond))
		require.Equal(t, 2500*time.Microsecond, nodes.TimeoutFor(minTTL))
		require.Positive(t, nodesOf(w.Open(redlock.WithNodeTimeout(time.Millisecond))).TimeoutFor(minTTL))
	})
}

func TestAHolderWaitsLessThanTheDefaultTimeoutToLearnOfALoss(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		timeout, roundTrip                time.Duration
		restarted, replaced, verification time.Duration
	}{
		"the default":           {0, 0, 200 * ms, 200 * ms, 200 * ms},
		"a distant node":        {0, 120 * ms, 240 * ms, 200 * ms, 240 * ms},
		"a short timeout":       {100 * ms, 0, 100 * ms, 100 * ms, 100 * ms},
		"the default, but set":  {300 * ms, 0, 200 * ms, 300 * ms, 300 * ms},
		"a long timeout":        {5000 * ms, 0, 200 * ms, 5000 * ms, 5000 * ms},
		"a long one, far away":  {5000 * ms, 400 * ms, 800 * ms, 5000 * ms, 5000 * ms},
		"a short one, far away": {150 * ms, 100 * ms, 150 * ms, 150 * ms, 150 * ms},
	} {
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			var opts []redlock.Option
			if c.timeout > 0 {
				opts = append(opts, redlock.WithNodeTimeout(c.timeout))
			}
			w.Nodes[0].Delay(c.roundTrip)
			l := w.Open(opts...)
			time.Sleep(5 * time.Second)
			w.Hold(l, "orders", time.Hour)
			time.Sleep(30 * time.Second) // for the smoothed round trip to settle
			nodes := nodesOf(l)
			require.InDelta(t, c.verification, nodes.TimeToVerify(), float64(2*ms), name)
			require.InDelta(t, c.restarted, nodes.TimeForFirstRestore(nodes.Node(0), 1000), float64(2*ms), name)
			nodes.Guard.Met(0, wire.Identity{RunID: "successor", AtLeast: time.Hour, AtMost: time.Hour}, nodes.Now(), nodes.Now())
			require.Equal(t, c.replaced, nodes.TimeForFirstRestore(nodes.Node(0), 1000), name)
		})
	}
}
