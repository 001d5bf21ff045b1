package api

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

// openAtMovingAddress makes a Locker whose only address leads to the node in target. While that is nil, dials fail after 500 ms.
func openAtMovingAddress(w *world.World, target *atomic.Pointer[world.Node]) *redlock.Locker {
	target.Store(w.Nodes[0])
	return w.OpenAt([]world.Endpoint{{Addr: "10.0.1.1:6379", Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if n := target.Load(); n != nil {
			return n.Dial(ctx, network, addr)
		}
		time.Sleep(500 * time.Millisecond)
		return nil, errors.New("no route to host")
	}}})
}

func TestADialThatFailsBesideASlowReplyCostsNoCall(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var target atomic.Pointer[world.Node]
		l := openAtMovingAddress(w, &target)
		time.Sleep(time.Second)
		target.Store(nil)
		w.Nodes[0].Delay(200 * time.Millisecond)
		k := w.Hold(l, "job", time.Minute)
		w.Nodes[0].Delay(0)
		time.Sleep(time.Second)
		require.NoError(t, k.Release(t.Context()))
	})
}

// A managed server fails over. Its address leads to the new primary, but the former keeps its connections and refuses writes.
func TestALockerLeavesAFormerPrimaryThatKeepsAnswering(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		var target atomic.Pointer[world.Node]
		l := openAtMovingAddress(w, &target)
		held := w.Hold(l, "leader", time.Minute)
		target.Store(w.Nodes[1])
		failContaining(w.Nodes[0], "leader", "NOREPLICAS Not enough good replicas to write.")
		for range 3 {
			require.Error(t, held.Renew(t.Context(), time.Minute))
		}
		time.Sleep(11 * time.Second)
		require.Equal(t, held.Token(), w.Nodes[1].Value("leader"))
	})
}
