package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// A first contact takes more than three node timeouts here, although each answer comes in time.
func TestANewLockerInspectsAndChecksDistantNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const timeout = time.Second
		for _, f := range w.Nodes {
			f.Delay(timeout * 9 / 10)
		}
		_, err := w.OpenDefault(redlock.WithNodeTimeout(timeout)).Inspect(t.Context(), "orders")
		require.NoError(t, err)

		report, err := w.OpenDefault(redlock.WithNodeTimeout(timeout)).Check(t.Context())
		require.NoError(t, err)
		for _, n := range report.Nodes {
			require.Positive(t, n.RoundTrip, "%s has not answered: %v", n.Node, n.Err)
		}
	})
}
