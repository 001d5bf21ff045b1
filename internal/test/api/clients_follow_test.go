package api

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// signpost leads new connections to one of several servers, like a DNS name. Old ones stay where they are. It is also
// a hook of a client.
type signpost struct{ target atomic.Pointer[world.Node] }

func (s *signpost) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return s.target.Load().Dial(ctx, network, addr)
}

func (s *signpost) DialHook(redis.DialHook) redis.DialHook             { return s.dial }
func (*signpost) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }
func (*signpost) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// wanderer is a Locker on one node, over a client whose connections last for a second.
type wanderer struct {
	*redlock.Locker
	client *redis.Client
	signpost
}

// openWanderer begins at the first server. The signpost is the dialer of the client, or its hook.
func openWanderer(w *world.World, hooked bool, opts ...redlock.Option) *wanderer {
	v := new(wanderer)
	v.target.Store(w.Nodes[0])
	o := &redis.Options{Addr: w.Nodes[0].Addr, Dialer: v.dial, ConnMaxLifetime: time.Second, PoolSize: 1000}
	if hooked {
		o.Dialer = w.Nodes[0].Dial
	}
	v.client = redis.NewClient(o)
	if hooked {
		v.client.AddHook(&v.signpost)
	}
	closeAndDrain(w, v.client, time.Minute)
	v.Locker = w.OpenClients([]redis.UniversalClient{v.client}, opts...)
	return v
}

// moveTo returns when the client has written to another server.
func (v *wanderer) moveTo(t *testing.T, f *world.Node) {
	v.target.Store(f)
	time.Sleep(2 * time.Second)
	require.NoError(t, v.client.Set(t.Context(), "moved", "yes", 0).Err())
	require.Equal(t, "yes", f.Value("moved"))
}

func (v *wanderer) hasOwnConnection() bool { return !seam.LayersOf(v.Locker).Nodes.Node(0).Opaque() }

func TestTheNextAcquireGoesWhereTheClientHasGone(t *testing.T) {
	for name, hooked := range map[string]bool{"by its dialer": false, "by a hook": true} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 2, func(t *testing.T, w *world.World) {
				unguarded := redlock.WithRestartGuard(redlock.GuardOff)
				v, other := openWanderer(w, hooked, unguarded), openWanderer(w, hooked, unguarded)
				require.Less(t, passKey(w, other.Locker, v.Locker), world.HandoverTime)

				v.moveTo(t, w.Nodes[1])
				k := w.Hold(v.Locker, "stock", time.Minute)
				require.Equal(t, k.Token(), w.Nodes[1].Value("stock"))
				require.Empty(t, w.Nodes[0].Commands("SET stock"))
				require.Equal(t, !hooked, v.hasOwnConnection())

				other.moveTo(t, w.Nodes[1])
				require.Less(t, passKey(w, other.Locker, v.Locker), world.HandoverTime, "its subscription has followed")
			})
		})
	}
}

func TestAHolderFollowsItsClientWithoutACall(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		v := openWanderer(w, false)
		k := w.Hold(v.Locker, "stock", time.Hour)
		w.Nodes[1].Store("stock", k.Token(), time.Hour) // as by replication
		v.moveTo(t, w.Nodes[1])
		time.Sleep(time.Second)
		require.Equal(t, 1, v.Stats().Nodes[0].Restarts)
		require.NoError(t, k.Release(t.Context()))
		require.Empty(t, w.Nodes[1].Value("stock"))
	})
}

func TestALockerFollowsAHookAwayFromAServerThatIsDown(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		v := openWanderer(w, true, redlock.WithRestartGuard(redlock.GuardOff))
		w.Nodes[0].Stop()
		v.moveTo(t, w.Nodes[1])
		time.Sleep(2 * time.Second)
		w.Hold(v.Locker, "stock", time.Minute)
	})
}

func TestAClientThatIsNotUsedIsNotAskedAndARestartKeepsTheOwnConnection(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		v := openWanderer(w, false)
		w.Hold(v.Locker, "stock", time.Hour)
		time.Sleep(time.Minute)
		require.Zero(t, v.client.PoolStats().Misses)

		w.Nodes[0].RestartEmpty()
		v.moveTo(t, w.Nodes[0])
		time.Sleep(time.Second)
		require.True(t, v.hasOwnConnection())
	})
}

func TestAfterAChangeToAnOldServerTheGuardWaitsAndOffersNoDeclaration(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		auto, brief := openWanderer(w, false), openWanderer(w, false, redlock.WithRestartGuard(redlock.GuardBrief))
		time.Sleep(time.Second)
		auto.moveTo(t, w.Nodes[1])
		_, err := auto.TryAcquire(t.Context(), "stock", time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.NotContains(t, err.Error(), intactKey)

		brief.moveTo(t, w.Nodes[1])
		begin := time.Now()
		w.Hold(brief.Locker, "stock", time.Hour)
		require.InDelta(t, 2*time.Second, time.Since(begin), float64(100*time.Millisecond))
	})
}

// Other clients have counted the votes of these nodes after two seconds.
func TestUnderGuardBriefALockThatIsRestoredLateIsLost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(redlock.WithRestartGuard(redlock.GuardBrief)), "stock", time.Hour)
		for _, f := range w.Nodes[:2] {
			f.RestartEmpty()
			f.Refuse(net.ErrClosed)
		}
		time.Sleep(10 * time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

// demote makes a server say that it is a replica. It keeps its connections.
func demote(f *world.Node, writable bool) {
	f.Answer(func(c *server.Peer, command string) bool {
		switch {
		case command == "INFO replication", command == "INFO":
			c.WriteBulk("role:slave\r\n")
		case strings.HasPrefix(command, "SET ") && !writable:
			c.WriteError("READONLY You can't write against a read only replica.")
		default:
			return false
		}
		return true
	})
}

func TestACallThatMeetsAReplicaGoesOnAtItsSuccessor(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		v := openWanderer(w, false, redlock.WithRestartGuard(redlock.GuardOff))
		time.Sleep(time.Second)
		v.target.Store(w.Nodes[1])
		demote(w.Nodes[0], false)
		k := w.Hold(v.Locker, "stock", time.Minute)
		require.Equal(t, k.Token(), w.Nodes[1].Value("stock"))
	})
}

func TestAnIdleLockerLeavesAReplicaInTimeForItsNextJob(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		v := openWanderer(w, false)
		time.Sleep(8 * time.Second)
		require.NoError(t, w.Hold(v.Locker, "nightly", time.Minute).Release(t.Context()))
		v.target.Store(w.Nodes[1])
		demote(w.Nodes[0], false)
		time.Sleep(10 * time.Second)
		require.Equal(t, 1, v.Stats().Nodes[0].Restarts)
		time.Sleep(time.Hour)
		w.Hold(v.Locker, "nightly", time.Minute)
	})
}

func TestAReplicaGrantsNothingAndIsNotUpUntilItIsPromoted(t *testing.T) {
	for name, writable := range map[string]bool{"read-only": false, "writable": true} {
		onBothClients(t, name, func(t *testing.T, w *world.World, hides bool) {
			l := openGiven(w, hides, func(*redis.Options) {})
			time.Sleep(time.Second)
			demote(w.Nodes[0], writable)
			time.Sleep(11 * time.Second)
			require.Equal(t, "replica", l.Stats().Nodes[0].Cause())
			_, err := l.TryAcquire(t.Context(), "stock", time.Minute)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "this node is a replica")

			w.Nodes[0].Answer(nil)
			w.Hold(l, "orders", time.Minute)
			require.True(t, l.Stats().Nodes[0].Up)
		})
	}
}

func TestAClientIsAskedAgainAfterAPassingError(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		v := openWanderer(w, false)
		k := w.Hold(v.Locker, "stock", time.Hour)
		failOnce(w.Nodes[1], "INFO server", "BUSY")
		v.moveTo(t, w.Nodes[1])
		time.Sleep(6 * time.Second)
		require.Equal(t, k.Token(), w.Nodes[1].Value("stock"))
	})
}

// failOnce is refuse for the next such command.
func failOnce(f *world.Node, prefix, reply string) {
	var failed atomic.Bool
	f.Answer(func(c *server.Peer, command string) bool {
		fails := strings.HasPrefix(command, prefix) && !failed.Swap(true)
		if fails {
			c.WriteError(reply)
		}
		return fails
	})
}

// The pulse leaves the freeze out, so a pause between two questions must not count by it.
func TestTheFirstAcquireAfterAFreezeGoesWhereTheClientHasGone(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		var machine world.Machine
		v := openWanderer(w, false, redlock.WithRestartGuard(redlock.GuardOff), world.WithClocks(machine.Now, time.Now))
		holdPulse(w, v.Locker)
		w.Nodes[0].Delay(20 * time.Millisecond)
		require.NoError(t, v.client.Ping(t.Context()).Err())
		w.Hold(v.Locker, "before", time.Hour)
		machine.SetSlept(time.Minute)
		v.target.Store(w.Nodes[1])
		w.Nodes[0].Delay(0)
		held := v.client.Conn() // takes the old connection, so that the client makes new ones
		defer func() { _ = held.Close() }()
		require.NoError(t, held.Ping(t.Context()).Err())
		require.NoError(t, v.client.Ping(t.Context()).Err())
		k := w.Hold(v.Locker, "stock", time.Minute)
		require.Equal(t, k.Token(), w.Nodes[1].Value("stock"))
	})
}
