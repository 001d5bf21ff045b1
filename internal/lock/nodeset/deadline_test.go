package nodeset_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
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
