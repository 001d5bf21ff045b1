package api

import (
	"errors"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
)

// listenPeriod is after how long a silent listener tests its connection, or closes it if no caller waits.
const listenPeriod = 3 * time.Second

func TestPollingIsToldOnceWithItsCause(t *testing.T) {
	for _, forbidden := range []string{"SUBSCRIBE", "PUBLISH", "ZADD", "ZPOPMIN"} {
		onBothClients(t, "no "+forbidden, func(t *testing.T, w *world.World, hides bool) {
			var book logbook
			holder, l := w.Open(), openGiven(w, hides, func(*redis.Options) {}, redlock.WithLogger(book.logger()))
			forbid(w.Nodes[0], forbidden)
			for range 2 {
				passKey(w, holder, l)
				time.Sleep(10 * time.Second) // the listener ends
			}
			require.Contains(t, l.Stats().Nodes[0].Polling, "no right to "+forbidden)
			require.Equal(t, 1, book.count("no right to "+forbidden))

			forbid(w.Nodes[0])
			require.Less(t, passKey(w, holder, l), world.HandoverTime)
			require.Empty(t, l.Stats().Nodes[0].Polling)
		})
	}
}

func TestAnOutageIsNotToldAsPolling(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var book logbook
		time.AfterFunc(time.Second, func() { w.Nodes[0].Refuse(errors.New("no route")) })
		time.AfterFunc(6*time.Second, func() { w.Nodes[0].Refuse(nil) })
		passKey(w, w.Open(), w.Open(redlock.WithLogger(book.logger())))
		require.Zero(t, book.count("poll"))
	})
}

func TestWaitersBehindConnectionsWithoutDeadlinesAreWokenOrTold(t *testing.T) {
	onBothClients(t, "ssh", func(t *testing.T, w *world.World, hides bool) {
		l := openGiven(w, hides, func(o *redis.Options) {
			o.ReadTimeout, o.WriteTimeout = -2, -2
			wrapConns(o, func(c net.Conn) net.Conn { return timeless{c} })
		})
		took := passKey(w, w.Open(), l)
		if hides {
			require.Contains(t, l.Stats().Nodes[0].Polling, errNoDeadline.Error())
			// go-redis holds a mutex while it reconnects, and a Close that waits for it would stop virtual time.
			time.Sleep(listenPeriod) // the listener ends
			return
		}
		require.Less(t, took, world.HandoverTime)
		w.Nodes[0].Deafen()
		w.Hold(l, "stock", time.Minute)
	})
}

// The wake-up of the release goes to a connection that was forgotten: the waiter tries again after
// a back-off step.
func TestASubscriptionThatWasForgottenCostsABackoffStepAndIsMadeAnew(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		gate := w.GateOf(l, "orders")
		for round, most := range []time.Duration{defaultBackoffMax + 100*time.Millisecond, world.HandoverTime} {
			k := w.Hold(holder, "orders", time.Hour)
			next := w.StartWaiting(l, "orders")
			if round == 0 {
				gate.Deafen()
			}
			time.Sleep(20 * time.Millisecond)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			k = next.Granted(t)
			require.LessOrEqual(t, next.At.Sub(released), most)
			again := w.StartWaiting(holder, "orders")
			time.Sleep(3 * listenPeriod) // waiters keep the listeners up, which find out meanwhile
			require.NoError(t, k.Release(t.Context()))
			require.NoError(t, again.Granted(t).Release(t.Context()))
		}
	})
}

// holdAsStranger locks a key as another library does, without a word to anybody, and returns its release.
func holdAsStranger(w *world.World, key, token string, ttl time.Duration) (release func()) {
	for _, f := range w.Nodes {
		require.NoError(w.T, f.Server().Set(key, token))
		if ttl > 0 {
			f.Server().SetTTL(key, ttl)
		}
	}
	return func() { w.Each(func(f *world.Node) { f.Server().Del(key) }) }
}

func TestAKeyThatAForeignHolderReleasesIsTakenWithinAQuarterOfItsHold(t *testing.T) {
	for _, hold := range []time.Duration{5 * time.Millisecond, 60 * time.Millisecond, 200 * time.Millisecond, 3 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.StartAcquire(t.Context(), l, "warm", time.Second)
			for range 20 {
				release := holdAsStranger(w, "orders", "theirs", time.Minute)
				next := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(0))
				time.Sleep(hold)
				begin := time.Now()
				release()
				require.NoError(t, next.Granted(t).Release(t.Context()))
				require.LessOrEqual(t, next.At.Sub(begin),
					min(max(10*time.Millisecond, hold*3/8), 100*time.Millisecond)+world.HandoverTime)
			}
		})
	}
}

func TestALongForeignHoldCostsTheGateSomeTenCommandsASecondAndTheOthersHalfOfOne(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		holdAsStranger(w, "orders", "theirs", time.Hour)
		for range 5 { // of one locker
			w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(time.Minute))
		}
		time.Sleep(10 * time.Second)
		gate := w.GateOf(l, "orders")
		before := len(gate.Commands("EVALSHA " + world.AcquireScript.SHA))
		others := func() (n int) {
			w.Each(func(f *world.Node) {
				if f != gate {
					n += len(f.Commands("EVALSHA"))
				}
			})
			return n
		}
		asked := others()
		time.Sleep(10 * time.Second)
		require.InDelta(t, 130, len(gate.Commands("EVALSHA "+world.AcquireScript.SHA))-before, 40)
		require.InDelta(t, 2*10/askAllPeriod.Seconds(), others()-asked, 2)
	})
}

func TestAWaiterBehindOneOfOursPollsNoMoreThanItsBackOff(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Hour)
		l := w.Open()
		next := w.StartWaiting(l, "orders")
		time.Sleep(10 * time.Second)
		attempts := l.Stats().Attempts
		time.Sleep(5 * time.Minute)
		require.InDelta(t, 105, l.Stats().Attempts-attempts, 15, "every 3 s on average, and when the list expires")
		requireHandover(t, k, next)
	})
}

func TestAForeignKeyIsTakenWhenItExpires(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		holdAsStranger(w, "orders", "theirs", 3*time.Second)
		end := time.Now().Add(3 * time.Second)
		k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(end), 5*time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestAReleaseBeforeTheSubscriptionStandsIsNotMissed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for delay := time.Duration(0); delay < 2*time.Millisecond; delay += 43 * time.Microsecond {
			k := w.Hold(w.Open(), "orders", time.Minute)
			next := w.StartAcquire(t.Context(), w.Open(), "orders", time.Minute, redlock.Wait(0))
			time.Sleep(delay)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			require.NoError(t, next.Granted(t).Release(t.Context()))
			require.Less(t, next.At.Sub(released), 2*world.HandoverTime, "released after %v", delay)
		}
	})
}

func TestOneSubscriptionForALockerAndNodeWhileSomebodyWaits(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		subscriptions := func() (n int) {
			for _, f := range w.Nodes {
				for _, channel := range f.Server().PubSubChannels("") { // only l waits
					n += f.Server().PubSubNumSub(channel)[channel]
				}
			}
			return n
		}
		var held []*redlock.Lock
		var waiting []*world.Acquiring
		gates := make(map[int]bool)
		for i := range 30 {
			key := fmt.Sprint("orders", i)
			held = append(held, w.Hold(holder, key, time.Hour))
			waiting = append(waiting, w.StartWaiting(l, key))
			gates[world.GateIndex(l, key)] = true
		}
		require.Len(t, gates, 3)
		require.Equal(t, 3, subscriptions())
		for i, k := range held {
			require.NoError(t, k.Release(t.Context()))
			waiting[i].Granted(t)
		}
		require.Equal(t, 3, subscriptions(), "kept for a while")
		time.Sleep(2*listenPeriod + time.Millisecond)
		require.Zero(t, subscriptions())
		require.NoError(t, holder.Close())
	})
}

func TestADeadSubscriptionIsFoundAndMadeAnew(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		gate := w.GateOf(l, "orders")
		k := w.Hold(holder, "orders", time.Hour)
		next := w.StartWaiting(l, "orders")
		dials := gate.Dials()
		gate.Cut()
		time.Sleep(time.Second)
		require.Less(t, gate.Dials()-dials, 8)
		require.True(t, seam.LayersOf(l).Nodes.Node(world.GateIndex(l, "orders")).Listener.IsHearing())
		requireHandover(t, k, next)
	})
}
