package api

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/world"
)

// The dial ends after the reply has come. It fails, or it meets another server, for which the holder must not leave its own.
func TestADialThatEndsAfterASlowReplyCostsNoCall(t *testing.T) {
	for _, dialErr := range []error{errors.New("no route to host"), nil} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			l, r := openOverRoute(w)
			r.to.Store(w.Nodes[1])
			r.onDial(func(context.Context) error { time.Sleep(500 * time.Millisecond); return dialErr })
			w.Nodes[0].Delay(200 * time.Millisecond)
			k := w.Hold(l, "job", time.Minute)
			w.Nodes[0].Delay(0)
			time.Sleep(time.Second)
			require.NoError(t, k.Release(t.Context()))
			w.RequireNoKey("job")
		})
	}
}

// A managed server fails over. Its address leads to the new primary, but the former keeps its connections and refuses writes.
func TestALockerLeavesAFormerPrimaryThatKeepsAnswering(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l, r := openOverRoute(w)
		held := w.Hold(l, "leader", time.Minute)
		r.to.Store(w.Nodes[1])
		failContaining(w.Nodes[0], "leader", "NOREPLICAS Not enough good replicas to write.")
		for range 3 {
			require.Error(t, held.Renew(t.Context(), time.Minute))
		}
		time.Sleep(11 * time.Second)
		require.Equal(t, held.Token(), w.Nodes[1].Value("leader"))
	})
}
