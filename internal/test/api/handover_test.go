package api

import (
	"net"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/world"
)

// The short TTL ends the wait for the gate before the node timeout, so the lock's place has gone when the gate answers.
func TestGateMayAnswerAReleaseAfterItsDeadline(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.StartAcquire(t.Context(), l, "orders", 400*time.Millisecond).Granted(t)
		next := w.StartWaiting(w.Open(), "orders")
		gate := w.GateOf(l, "orders")
		gate.Mute()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(200 * time.Millisecond)
		gate.Resume()
		next.Granted(t)
	})
}

// The lock has left its Locker's line, as in the redsync adapter, so the next caller waits at the gate.
func TestReleaseWakesACallerOfItsLockerIfTheGateCannot(t *testing.T) {
	for name, fault := range map[string]func(f *world.Node){
		"no right to publish":    func(f *world.Node) { forbid(f, "PUBLISH") },
		"the subscription hangs": func(f *world.Node) { answering(f, "SUBSCRIBE", func(*server.Peer) {}) },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				fault(w.Nodes[0])
				l := w.Open(world.Patient)
				k := w.Hold(l, "orders", time.Minute)
				dropin.LeaveLine(k)
				requireHandover(t, k, w.StartWaiting(l, "orders"))
			})
		})
	}
}

// In a Cluster, PUBLISH reaches the listeners at other servers, but does not count them.
func TestDistantWaiterKeepsItsTurnInACluster(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		f := w.Nodes[0]
		f.Intercept(func(c *server.Peer, args []string) bool {
			if args[0] == "PUBLISH" {
				go f.Server().Publish(args[1], args[2])
				c.WriteInt(0)
			}
			return args[0] == "PUBLISH"
		})
		near := openShards(w, w.Nodes, func(c net.Conn) net.Conn { return c })
		slow := &lossyCluster{delay: func(string) time.Duration { return 5 * time.Millisecond }}
		far := openShards(w, w.Nodes, slow.wrap)
		k := w.Hold(w.Open(), "orders", time.Minute)
		first := w.StartWaiting(far, "orders")
		time.Sleep(time.Second)
		second := w.StartWaiting(near, "orders")
		time.Sleep(time.Second)
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		require.False(t, second.IsOver(), "it has overtaken the first waiter")
		first.Granted(t)
	})
}
