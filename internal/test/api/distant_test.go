package api

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// A first contact takes more than a node timeout here, although each answer comes in time.
func TestANewLockerInspectsDistantNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const timeout = time.Second
		for _, f := range w.Nodes {
			f.Delay(timeout * 9 / 10)
		}
		_, err := w.OpenDefault(redlock.WithNodeTimeout(timeout)).Inspect(t.Context(), "orders")
		require.NoError(t, err)
	})
}
