package api

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// These tests are about a server that comes back too late for a second restore, and refuses writes.

const noReplicas = "NOREPLICAS Not enough good replicas to write."

// These are uptimes. A successor has run beside the former server, whereas the other one has restarted with its data.
const (
	asSuccessor = time.Hour
	asRestarted = 4 * time.Second
)

// comeBackRefusing stops the node, and brings it back with its keys and a new run. Until the result is
// called, it answers each write with reply, also within scripts.
func comeBackRefusing(n *world.Node, uptime time.Duration, reply string) (acceptWrites func()) {
	return comeBackRefusingAfter(n, 5*time.Second, uptime, reply)
}

func comeBackRefusingAfter(n *world.Node, outage, uptime time.Duration, reply string) (acceptWrites func()) {
	n.Stop()
	time.Sleep(outage)
	n.Answer(func(c *server.Peer, command string) bool { return refuseWrite(c, command, reply) })
	n.Start()
	n.StartedAgo(uptime)
	return func() { n.Answer(nil) }
}

// refuseWrite answers a command with reply if it writes, and reports whether it has.
func refuseWrite(c *server.Peer, command, reply string) bool {
	name, _, _ := strings.Cut(command, " ")
	writes := name == "SET" || name == "PEXPIRE" || name == "ZADD" || name == "ZREMRANGEBYSCORE"
	if writes {
		c.WriteError(reply)
	}
	return writes
}

// awaitRestore returns within 50 µs of the node's next command for the key "orders".
func awaitRestore(n *world.Node) {
	n.Record()
	for len(n.Commands("orders")) == 0 {
		time.Sleep(50 * time.Microsecond)
	}
}

// lockKinds take a lock whose last key is "orders".
var lockKinds = map[string]func(w *world.World) *redlock.Lock{
	"plain": func(w *world.World) *redlock.Lock { return w.Hold(w.Open(), "orders", time.Minute) },
	"fenced": func(w *world.World) *redlock.Lock {
		return w.Hold(w.Open(redlock.WithFencing()), "orders", time.Minute)
	},
	"shared": func(w *world.World) *redlock.Lock { return w.Hold(w.Open(), "orders", time.Minute, redlock.Shared()) },
	"two keys": func(w *world.World) *redlock.Lock {
		return w.HoldAll(w.Open(), []string{"invoices", "orders"}, time.Minute)
	},
}

func TestAHolderKeepsItsLockOnAServerThatShowsItTheKey(t *testing.T) {
	for kind, hold := range lockKinds {
		t.Run(kind, func(t *testing.T) {
			for _, reply := range []string{noReplicas, "MISCONF Errors writing to the AOF file", "OOM command not allowed"} {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					k := hold(w)
					until := k.Until()
					acceptWrites := comeBackRefusing(w.Nodes[0], asSuccessor, reply)
					time.Sleep(5 * time.Second)
					require.NoError(t, k.Err(), reply)
					require.Equal(t, until, k.Until())
					acceptWrites()
					require.NoError(t, k.Renew(t.Context(), time.Minute))
				})
			}
		})
	}
}

func TestAHolderEndsAtOnceIfAServerThatRefusesWritesLacksAnything(t *testing.T) {
	type damage struct {
		name, onlyFor string
		do            func(n *world.Node, k *redlock.Lock)
	}
	readers := wire.ReadersName("orders")
	for _, d := range []damage{
		{"no key", "", func(n *world.Node, _ *redlock.Lock) { n.Server().Del("orders") }},
		{"another token", "", func(n *world.Node, _ *redlock.Lock) { n.Store("orders", "rival/x", time.Hour) }},
		{"an early expiry", "", func(n *world.Node, _ *redlock.Lock) { n.Server().SetTTL("orders", 59*time.Second) }},
		{"a lower fence", "fenced", func(n *world.Node, _ *redlock.Lock) { n.Store(wire.FenceName("orders"), "1", time.Hour) }},
		{"no reader", "shared", func(n *world.Node, _ *redlock.Lock) { n.Server().Del(readers) }},
		{"a reader's early expiry", "shared", func(n *world.Node, k *redlock.Lock) {
			_, _ = n.Server().ZAdd(readers, float64(time.Now().Add(59*time.Second).UnixMilli()), k.Token())
		}},
	} {
		for kind, hold := range lockKinds {
			if d.onlyFor != "" && d.onlyFor != kind {
				continue
			}
			t.Run(d.name+"/"+kind, func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					n, k := w.Nodes[0], hold(w)
					d.do(n, k)
					comeBackRefusing(n, asSuccessor, noReplicas)
					awaitRestore(n)
					time.Sleep(2*n.Down.Takes() + n.Up.Takes() + 10*time.Microsecond)
					require.ErrorIs(t, k.Err(), redlock.ErrLost, "with the answer to the script")
				})
			})
		}
	}
}

// The key has 9 % of its age to spare, which is less than the restore takes to arrive.
func TestALockThatIsShownLateLastsOnlyAsLongAsItsKeyIsSureTo(t *testing.T) {
	for kind, hold := range lockKinds {
		t.Run(kind, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				n, k := w.Nodes[0], hold(w)
				until := k.Until()
				n.Up.Delay(150 * time.Millisecond)
				comeBackRefusingAfter(n, 0, asSuccessor, noReplicas)
				time.Sleep(5 * time.Second)
				require.NoError(t, k.Err())
				require.WithinRange(t, k.Until(), until.Add(-150*time.Millisecond), until.Add(-50*time.Millisecond))
				<-k.Done()
				require.Equal(t, k.Until(), time.Now())
			})
		})
	}
}

func TestAKeyThatIsShownLateDoesNotUndoARenewalByOtherNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		n, k := w.Nodes[0], lockKinds["plain"](w)
		n.Down.Delay(100 * time.Millisecond)
		comeBackRefusing(n, asSuccessor, noReplicas)
		awaitRestore(n)
		awaitRestore(n) // by the script
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		until := k.Until()
		time.Sleep(time.Second)
		require.Equal(t, until, k.Until())
	})
}

// Either may be a former primary, whose successor grants the key again.
func TestNeitherAReplicaNorARestartedServerCanShowAKey(t *testing.T) {
	const readOnly = "READONLY You can't write against a read only replica."
	for kind, hold := range lockKinds {
		t.Run(kind, func(t *testing.T) {
			for uptime, reply := range map[time.Duration]string{asSuccessor: readOnly, asRestarted: noReplicas} {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					k := hold(w)
					comeBackRefusing(w.Nodes[0], uptime, reply)
					time.Sleep(time.Second)
					require.ErrorIs(t, k.Err(), redlock.ErrLost, reply)
				})
			}
		})
	}
}

// A proxy or a name leads the holder to the successor, and back again before its time for a restore is over.
func TestAFormerPrimaryCannotShowAKeyThatItsSuccessorLacks(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		former, successor := w.Nodes[0], w.Nodes[1]
		var behindProxy atomic.Pointer[world.Node]
		behindProxy.Store(former)
		dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
			return behindProxy.Load().Dial(ctx, network, addr)
		}
		k := w.Hold(w.OpenAt([]world.Endpoint{{Addr: former.Addr, Dial: dial}}), "orders", time.Minute)
		for _, next := range []*world.Node{successor, former} {
			time.Sleep(300 * time.Millisecond)
			require.NoError(t, k.Err())
			next.Answer(func(c *server.Peer, command string) bool { return refuseWrite(c, command, noReplicas) })
			behindProxy.Swap(next).Cut()
			awaitRestore(next)
		}
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// Its uptime is less than the age of the lock, but it has run beside the former server.
func TestASuccessorThatWasStartedAfterTheAcquireCanShowTheKey(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := lockKinds["plain"](w)
		time.Sleep(10 * time.Second)
		comeBackRefusing(w.Nodes[0], 10*time.Second, noReplicas)
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Err())
	})
}

func TestAHolderEndsIfASuccessorRefusesEvenToRunTheScript(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		n, k := w.Nodes[0], lockKinds["plain"](w)
		comeBackRefusing(n, asSuccessor, noReplicas)
		failContaining(n, "orders", noReplicas)
		awaitRestore(n)
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}
