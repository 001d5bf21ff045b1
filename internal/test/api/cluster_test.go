package api

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/hook"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// openSharded makes a Locker whose only node is a ClusterClient over two servers. The second has the upper slots.
func openSharded(w *world.World, opts ...redlock.Option) *redlock.Locker {
	return openShards(w, w.Nodes[:2], func(c net.Conn) net.Conn { return c }, opts...)
}

// openShards is openSharded for any number of servers, whose connections are wrapped.
func openShards(w *world.World, shards []*world.Node, wrap func(net.Conn) net.Conn, opts ...redlock.Option) *redlock.Locker {
	return w.OpenClients([]redis.UniversalClient{clientOfShards(w, shards, wrap)}, opts...)
}

func clientOfShards(w *world.World, shards []*world.Node, wrap func(net.Conn) net.Conn) *redis.ClusterClient {
	var slots []redis.ClusterSlot
	byAddr := make(map[string]*world.Node)
	for i, n := range shards {
		start, end := i*wire.Slots/len(shards), (i+1)*wire.Slots/len(shards)-1
		slots = append(slots, redis.ClusterSlot{Start: start, End: end, Nodes: []redis.ClusterNode{{Addr: n.Addr}}})
		byAddr[n.Addr] = n
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{
		PoolSize: 1000, Protocol: 2,
		Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := byAddr[addr].Dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return wrap(conn), nil
		},
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slices.Clone(slots), nil },
	})
	closeAndDrain(w, client, time.Minute)
	return client
}

// As behind a proxy, no connection breaks. The latest probe has just ceased to cover acquires, and a holder's next is not due yet.
func TestTheFirstGrantOfAnotherPrimaryDoesNotCount(t *testing.T) {
	for i, key := range []string{wire.KeyIn(0), wire.KeyIn(wire.Slots - 1)} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			l := openSharded(w)
			w.Hold(l, key, time.Hour)

			w.Nodes[i].SetRunID("successor")
			w.Nodes[i].Server().FlushAll()
			time.Sleep(node.CountsPeriod)
			_, err := l.TryAcquire(t.Context(), key, time.Hour)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "vote withheld")
		})
	}
}

func TestAHolderNoticesTheRestartOfAnyPrimaryWithoutACall(t *testing.T) {
	for i, key := range []string{wire.KeyIn(0), wire.KeyIn(wire.Slots - 1)} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			k := w.Hold(openSharded(w), key, time.Hour)
			time.Sleep(time.Minute)
			w.Nodes[i].RestartEmpty()
			time.Sleep(time.Second)
			require.Equal(t, k.Token(), w.Nodes[i].Value(key))
			require.NoError(t, k.Err())
		})
	}
}

func TestAPrimaryThatIsSlowAtTheFirstContactIsJudgedByItsUptime(t *testing.T) {
	const ttl = time.Minute
	for age, votesIn := range map[time.Duration]time.Duration{24 * time.Hour: 0, 2 * ttl: 0, ttl / 2: ttl / 2} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			w.Nodes[1].StartedAgo(age)
			w.Nodes[1].Hang()
			time.AfterFunc(700*time.Millisecond, w.Nodes[1].Resume)
			l, begin := openSharded(w, redlock.WithRestartGuard(redlock.GuardStrict)), time.Now()
			time.Sleep(2 * time.Second)
			_, err := l.Acquire(t.Context(), wire.KeyIn(wire.Slots-1), ttl, redlock.WaitForever())
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(begin), votesIn)
			require.Less(t, time.Since(begin), votesIn+5*time.Second)
			require.Zero(t, l.Stats().Nodes[0].Restarts)
		})
	}
}

func TestAPrimaryThatStartsAfterTheFirstContactHasRestarted(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Nodes[1].Stop()
		l := openSharded(w)
		time.Sleep(5 * time.Second)
		w.Nodes[1].StartEmpty()
		time.Sleep(10 * time.Second)
		_, err := l.TryAcquire(t.Context(), wire.KeyIn(wire.Slots-1), time.Minute)
		require.ErrorContains(t, err, "vote withheld")
	})
}

// A replica with replica-read-only no takes the SET.
func TestAGrantDoesNotCountOnTheWordOfAReplica(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		l, tag := openSharded(w), "{"+wire.KeyIn(0)+"}"
		require.NoError(t, w.Hold(l, tag+"before", time.Hour).Release(t.Context()))
		w.Nodes[0].Answer(func(c *server.Peer, command string) bool {
			if command == "INFO" {
				c.WriteBulk("run_id:" + w.Nodes[0].RunID() + "\r\nrole:slave\r\n")
			}
			return command == "INFO"
		})
		time.Sleep(node.CountsPeriod)
		_, err := l.TryAcquire(t.Context(), tag+"after", time.Hour)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

func TestAClusterVotesUnguardedOnlyIfAllItsPrimariesRefuseForGood(t *testing.T) {
	const lasting, passing = "ERR section (server) is not supported", "BUSY"
	for _, replies := range [][2]string{{passing, passing}, {lasting, passing}, {passing, lasting}, {lasting, lasting}} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			for i, f := range w.Nodes {
				refuse(f, "INFO", replies[i])
			}
			l, refusesForGood := openSharded(w), replies == [2]string{lasting, lasting}
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute)
			require.Equal(t, refusesForGood, err == nil, "%q: %v", replies, err)
			require.Equal(t, refusesForGood, l.Stats().Nodes[0].Unguarded != "", replies)
		})
	}
}

// The discovery succeeds, but the greeting finds that no lock could be released.
func TestAClusterWhoseUserMayNotCallScriptsGetsNoLock(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) {
			f.FailPrefix("EVAL", "NOPERM this user has no permissions to run the 'eval' command")
		})
		_, err := openSharded(w).TryAcquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "allow EVAL and EVALSHA")
		w.RequireNoKey("orders")
	})
}

// No connection breaks when the primary returns, and the Locker sends it no command while it counts as down.
func TestKeysOfAPrimaryAreGrantedSoonAfterItCanBeReachedAgain(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Nodes[1].Refuse(fakenode.ErrRefused)
		l, key := openSharded(w), wire.KeyIn(wire.Slots-1)
		time.Sleep(2 * time.Second)
		w.Hold(l, wire.KeyIn(0), time.Minute)
		_, err := l.TryAcquire(t.Context(), key, time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		w.Nodes[1].Refuse(nil)
		time.Sleep(2 * time.Second) // the client dials a dead server once a second
		w.Hold(l, key, time.Minute)
	})
}

// An operator enables INFO while the Locker runs, which then asks again within ten seconds.
func TestClusterIsGuardedOnceItsPrimariesAllowInfo(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) {
			refuse(f, "INFO", "ERR section (server) is not supported")
		})
		l := openSharded(w)
		w.Hold(l, "orders", time.Minute)
		require.NotEmpty(t, l.Stats().Nodes[0].Unguarded)

		w.Each(func(f *world.Node) { f.Answer(nil) })
		time.Sleep(11 * time.Second)
		require.Empty(t, l.Stats().Nodes[0].Unguarded)
	})
}

func TestAReleaseIsRepeatedIfItsConnectionBreaksAfterARedirection(t *testing.T) {
	for _, redirection := range []string{"ASK", "MOVED"} {
		world.Run(t, 2, func(t *testing.T, w *world.World) {
			k := w.Hold(openSharded(w), wire.KeyIn(0), time.Minute)
			var tries atomic.Int32
			w.Nodes[0].Fail(func(command string) string {
				if strings.Contains(command, k.Token()) && tries.Add(1) == 1 {
					return redirection + " 0 " + w.Nodes[1].Addr
				}
				return ""
			})
			w.Nodes[1].Fail(func(command string) string {
				if strings.Contains(command, k.Token()) {
					w.Nodes[1].Cut()
				}
				return ""
			})
			require.NoError(t, k.Release(t.Context()))
			w.RequireNoKey(k.Key())
		})
	}
}

// The nodes are a Cluster and a plain server. All renewals on one shard fail just before a lock on the other is due.
func TestFailuresOnOneShardAreNotPacedLikeAnOutage(t *testing.T) {
	for name, fault := range map[string]func(*primary){
		"dead":     (*primary).Stop,
		"refusing": func(p *primary) { failContaining(p.Node, "}lock", "NOPERM No permissions to access a key") },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				healthy, sick := primariesOf(w)
				cluster := clientOfShards(w, w.Nodes[:2], func(c net.Conn) net.Conn { return c })
				plain := redis.NewClient(&redis.Options{Addr: w.Nodes[2].Addr, Dialer: w.Nodes[2].Dial})
				closeAndDrain(w, plain, 0)
				l := w.OpenClients([]redis.UniversalClient{cluster, plain})
				for i := range 80 {
					w.Hold(l, sick.key(i), time.Second, redlock.AutoRenew())
				}
				time.Sleep(100 * time.Millisecond)
				k := w.Hold(l, healthy.key(0), time.Second, redlock.AutoRenew())
				fault(sick)
				time.Sleep(600 * time.Millisecond)
				require.Greater(t, k.Validity(), 500*time.Millisecond, "it was renewed on time")
			})
		})
	}
}

func TestAHookThatRefusesOneKeyCostsAClusterNoOtherLock(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		client := clientOfShards(w, w.Nodes, func(c net.Conn) net.Conn { return c })
		client.AddHook(hook.Pipeline(func(ctx context.Context, commands []redis.Cmder, send redis.ProcessPipelineHook) error {
			if hasCommand(commands, "forbidden") {
				return errHouseRule
			}
			return send(ctx, commands)
		}))
		l := w.OpenClients([]redis.UniversalClient{client},
			redlock.WithTrace(&redlock.Trace{NodeDown: func(_ string, err error) { t.Error(err) }}))
		held := w.Hold(l, "held", time.Minute)
		for range 20 {
			_, err := l.TryAcquire(t.Context(), "forbidden", time.Minute)
			require.ErrorContains(t, err, errHouseRule.Error())
			require.NoError(t, w.Hold(l, "orders", time.Minute).Release(t.Context()))
		}
		require.NoError(t, held.Release(t.Context()))
	})
}
