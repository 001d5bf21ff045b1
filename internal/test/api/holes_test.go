package api

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// readerAndWriter has the options of both kinds of holder, whose renewals run different scripts.
var readerAndWriter = map[string][]redlock.AcquireOption{"reader": {shared}, "writer": nil}

// The nodes run the command of Resume, but their answers come too late. The holder knows nothing of this, and still
// relies on its own TTL.
func TestFailedResumeWithAShorterTTLLeavesTheHolderProtected(t *testing.T) {
	for name, opts := range readerAndWriter {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				holder, next, rival := w.Hold(w.Open(), "orders", time.Minute, opts...), w.Open(), w.Open()
				w.Each(func(f *world.Node) { f.Mute() })
				_, err := next.Resume(t.Context(), "orders", holder.Token(), time.Second, redlock.KeepToken())
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				w.Each(func(f *world.Node) { f.Resume() })

				time.Sleep(5 * time.Second)
				require.NoError(t, holder.Err())
				requireRefused(t, rival)
			})
		})
	}
}

// Two processes share a token, and the second has extended its TTL. After a restart, the first one heals the nodes
// for the time that its own handle has left. It is farther away, so its command is the last to arrive.
func TestHealingByAnOlderHandleLeavesTheLongerTTL(t *testing.T) {
	for name, opts := range readerAndWriter {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				lockers := openAt(w, 20*time.Millisecond, 0)
				older := w.Hold(lockers[0], "orders", 10*time.Second, opts...)
				newer, err := lockers[1].Resume(t.Context(), "orders", older.Token(), time.Hour, redlock.KeepToken())
				require.NoError(t, err)
				time.Sleep(time.Second)
				w.Each(func(f *world.Node) { f.Restart() })

				time.Sleep(20 * time.Second)
				require.ErrorIs(t, older.Err(), redlock.ErrLost)
				require.NoError(t, newer.Err())
				requireRefused(t, w.Open())
			})
		})
	}
}

// The fence would expire after a second, but Inspect and Resume need it for as long as the lock is held.
func TestFenceLivesAtLeastAsLongAsItsLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing(), redlock.WithFenceLife(time.Second))
		k := w.Hold(l, "orders", time.Minute)
		for _, after := range []string{"the grant", "a renewal"} {
			time.Sleep(50 * time.Second)
			state, err := l.Inspect(t.Context(), "orders")
			require.NoError(t, err)
			require.Equal(t, k.Fence(), state.Fence, "after %s", after)
			require.NoError(t, k.Renew(t.Context(), time.Minute))
		}
	})
}

// The key is promised to a frozen reader, and a newcomer makes the gate wake the reader behind that one. A promise
// that outlasted the turn of the readers would keep this reader's release from waking the writer.
func TestWriterIsWokenAfterTheReadersThoughTheFirstOfThemIsFrozen(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, stalled := w.Open(), w.Open(world.Patient)
		frozen := freezable(stalled)
		holder := w.Hold(w.Open(), "orders", time.Minute)
		w.StartWaiting(stalled, "orders", shared)
		reader := w.StartWaiting(w.Open(world.Patient), "orders", shared)
		writer := w.StartWaiting(w.Open(world.Patient), "orders")
		frozen.Store(true)
		require.NoError(t, holder.Release(t.Context()))
		time.Sleep(world.HandoverTime)
		require.Contains(t, requireRefused(t, l, shared), "writer's turn")

		time.Sleep(world.HandoverTime)
		require.True(t, reader.IsOver())
		require.NoError(t, reader.Granted(t).Release(t.Context()))
		time.Sleep(world.HandoverTime)
		require.True(t, writer.IsOver())
		writer.Granted(t)
	})
}

// Waiters enter an expired list again, but distant ones take a round trip to do so. A reader that meets waiting
// writers therefore extends the life of the list, or the next reader could slip in during that round trip.
func TestReaderDoesNotOvertakeDistantWritersWhenTheirListIsDueToExpire(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const way = 20 * time.Millisecond
		l := w.Open()
		w.Hold(l, "orders", time.Hour, shared)
		// The waiter that has made the list would be back just in time, so this one gives up.
		maker := w.StartWaiting(w.Open(), "orders", redlock.Wait(2*time.Second))
		time.Sleep(time.Second)
		for range 3 { // a wake-up takes two off the list, and one that was empty gets a new life anyway
			far := openAway(w, func(int) (up, down time.Duration) { return way, way }, world.Patient)
			w.StartWaiting(far, "orders")
			time.Sleep(time.Second)
		}
		require.True(t, maker.IsOver())
		expiry := time.Now().Add(w.GateOf(l, "orders").TTL(listName("orders")))
		require.Contains(t, requireRefused(t, l, shared), "writer's turn")

		time.Sleep(time.Until(expiry) + way/2)
		require.Contains(t, requireRefused(t, l, shared), "writer's turn")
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

// An operator grants the right to INFO while the Locker runs, which then asks again within ten seconds.
func TestClusterIsGuardedOnceItsPrimariesAllowInfo(t *testing.T) {
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) {
			refuse(f, "INFO", "NOPERM this user has no permissions to run the 'info' command")
		})
		l := openSharded(w)
		w.Hold(l, "orders", time.Minute)
		require.NotEmpty(t, l.Stats().Nodes[0].Unguarded)

		w.Each(func(f *world.Node) { f.Answer(nil) })
		time.Sleep(11 * time.Second)
		require.Empty(t, l.Stats().Nodes[0].Unguarded)
	})
}

// The rival's attempt is soon gone, which leaves the key free on a quorum. One of the three cases has the dead token
// on the node that settles ties, and that node refuses every attempt that asks it first.
func TestTieIsSettledWhicheverNodeKeepsADeadToken(t *testing.T) {
	for dead := range 3 {
		t.Run(fmt.Sprint("node ", dead), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				w.Nodes[dead].Store("orders", newToken("dead"), time.Hour)
				w.Nodes[(dead+1)%3].Store("orders", newToken("rival"), 10*time.Millisecond)
				w.Hold(l, "orders", time.Minute)
			})
		})
	}
}

// The woken waiter is near the gate and far from the other nodes. So for a moment only the gate has its token, which
// looks just like the token of a dead client.
func TestWaiterDoesNotPassTheGateDuringASlowHandOver(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, newcomer, two := w.Open(), w.Open(), redlock.Permits(2)
		gate := world.GateIndex(l, "exports")
		slow := openAway(w, func(node int) (up, down time.Duration) {
			if node == gate {
				return 100 * time.Microsecond, 100 * time.Microsecond
			}
			return 40 * time.Millisecond, 40 * time.Millisecond
		}, world.Patient)
		time.Sleep(time.Second)
		holder := holdPermits(w, l, 2)[1]
		first := w.StartWaiting(slow, "exports", two)
		time.Sleep(time.Second)

		require.NoError(t, holder.Release(t.Context()))
		time.Sleep(world.HandoverTime)
		second := w.StartAcquire(t.Context(), newcomer, "exports", time.Minute, two, redlock.WaitForever())
		time.Sleep(time.Second)
		require.False(t, second.IsOver(), "it has overtaken the waiter whose turn it was")
		require.True(t, first.IsOver())
		require.NoError(t, first.Granted(t).Release(t.Context()))
		second.Granted(t)
	})
}

// A restarted gate has no vote for a whole TTL. Another node chooses the permit meanwhile, without a survey first.
func TestPermitTakesTwoRoundTripsWhileItsGateHasNoVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const trip = 10 * time.Millisecond
		l := openAt(w, trip)[0]
		gate := w.GateOf(l, "exports")
		gate.RestartEmpty()
		time.Sleep(5 * time.Second)

		begin := time.Now()
		k := w.Hold(l, "exports", time.Minute, redlock.Permits(5))
		require.Less(t, time.Since(begin), 2*trip+trip/2)
		require.Empty(t, gate.Value(wire.PermitName("exports", k.Permit())), "the gate has no vote")
	})
}

// stampedNil matches redis.Nil without being a server's error, so every version of go-redis puts it on all commands
// of a pipeline whose login has failed. Since 9.24, it does that with redis.Nil itself.
type stampedNil struct{}

func (stampedNil) Error() string        { return "no such tenant" }
func (stampedNil) Is(target error) bool { return target == redis.Nil }

// OnConnect should select the database that a key names, and passes on the redis.Nil for the missing key. That looks
// like an empty reply to each command of the greeting, and the connection is still in database 0.
func TestLoginThatFailsWithRedisNilGrantsNoLock(t *testing.T) {
	for name, failure := range map[string]error{"plain": redis.Nil, "on every command": stampedNil{}} {
		for _, wrapped := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, wrapped %v", name, wrapped), func(t *testing.T) {
				world.Run(t, 1, func(t *testing.T, w *world.World) {
					var client redis.UniversalClient = redis.NewClient(&redis.Options{
						Addr: w.Nodes[0].Addr, Dialer: w.Nodes[0].Dial,
						OnConnect: func(context.Context, *redis.Conn) error { return failure },
					})
					t.Cleanup(func() {
						_ = client.Close()
						time.Sleep(time.Minute) // its dials must end before the bubble does
					})
					if wrapped {
						client = world.HiddenClient{UniversalClient: client}
					}
					l, err := w.New([]redis.UniversalClient{client})
					require.NoError(t, err)
					w.CloseAtEnd(l)

					_, err = l.TryAcquire(t.Context(), "orders", time.Minute)
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.Empty(t, l.Stats().Nodes[0].Unguarded)
					w.RequireNoKey("orders")
				})
			})
		}
	}
}
