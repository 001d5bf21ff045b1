package api

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestAReleaseHandsTheKeyToAWaitingLockerInAFewRoundTrips(t *testing.T) {
	for _, nodes := range []int{1, 3, 5} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			a, b := w.Open(), w.Open()
			k := w.Hold(a, "orders", 10*time.Second)
			for range 20 {
				next := w.StartWaiting(b, "orders")
				time.Sleep(3 * time.Second)
				k = requireHandover(t, k, next)
				a, b = b, a
				require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			}
		})
	}
}

func TestLockersAreServedInTheOrderInWhichTheyCame(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		var waiting []*world.Acquiring
		for range 8 {
			waiting = append(waiting, w.StartWaiting(w.Open(world.Patient), "orders"))
		}
		for i, a := range waiting {
			k = requireHandover(t, k, a)
			for _, later := range waiting[i+1:] {
				require.False(t, later.IsOver())
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
}

func TestCallersOfALockerAreServedInTheirOrderAndAskOneAtATime(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		first, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		sets := func() int { return len(w.Nodes[0].Commands("SET orders")) + len(w.Nodes[1].Commands("SET orders")) }
		asked := sets()
		var waiting []*world.Acquiring
		for range 20 {
			waiting = append(waiting, w.StartWaiting(l, "orders"))
		}
		time.Sleep(5 * time.Second)
		require.Equal(t, asked, sets(), "a locker does not contend with itself")
		require.LessOrEqual(t, len(w.Nodes[0].Commands("EVALSHA")), 5, "it verifies its lock ever more rarely")
		require.Equal(t, 20, l.Stats().Waiting)
		require.Equal(t, uint64(1), l.Stats().Attempts)
		for i, a := range waiting {
			first = requireHandover(t, first, a)
			require.Equal(t, uint64(2+i), l.Stats().Attempts, "one attempt for each grant")
		}
		w.RequireNoWaiters("orders")
		require.Empty(t, w.Nodes[0].Commands("SUBSCRIBE"), "nobody had to be woken by a node")
	})
}

func TestALostLockGivesUpItsPlaceInTheLocalQueue(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k, err := l.Acquire(t.Context(), "orders", time.Second)
		require.NoError(t, err)
		next := w.StartWaiting(l, "orders")
		<-next.Done
		require.NoError(t, next.Err)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Less(t, next.At.Sub(k.Until()), (90+40)*time.Millisecond) // the key outlasts the lock by 9 %
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.Equal(t, 3, w.Count("orders", next.Lock.Token()))
	})
}

func TestWhoIsRefusedAfterBeingWokenKeepsItsPlace(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, newcomer := w.Open(), w.Open()
		k := w.Hold(holder, "orders", time.Minute)
		first, second := w.StartWaiting(w.Open(world.Patient), "orders"), w.StartWaiting(w.Open(world.Patient), "orders")
		released := world.Go(func() error { return k.Release(t.Context()) })
		time.Sleep(150 * time.Microsecond) // its SETs arrive behind the release
		lucky := w.Hold(newcomer, "orders", time.Minute)
		require.NoError(t, <-released)
		time.Sleep(10 * time.Millisecond)
		third := w.StartWaiting(w.Open(world.Patient), "orders")
		for _, a := range []*world.Acquiring{first, second, third} {
			require.NoError(t, lucky.Release(t.Context()))
			lucky = a.Granted(t)
		}
	})
}

func TestALockerThatNeverPausesDoesNotStarveThoseWhoWait(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		greedy, other := w.Open(), w.Open()
		ctx, cancel := context.WithCancel(t.Context())
		var group sync.WaitGroup
		grants := 0
		group.Go(func() {
			for {
				k, err := greedy.Acquire(ctx, "orders", time.Minute, redlock.Wait(0))
				if err != nil {
					require.ErrorIs(t, err, context.Canceled)
					return
				}
				grants++
				require.NoError(t, k.Release(ctx))
			}
		})
		for range 100 {
			begin := time.Now()
			k, err := other.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(0))
			require.NoError(t, err)
			require.Less(t, time.Since(begin), 20*time.Millisecond)
			time.Sleep(100 * time.Microsecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(time.Millisecond)
		}
		cancel()
		group.Wait()
		require.GreaterOrEqual(t, grants, 100, "the greedy Locker had a turn after each of the other's")
	})
}

func TestWhoeverGivesUpLeavesTheList(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		l := w.Open()
		gate := w.GateOf(l, "orders")
		ctx, cancel := context.WithCancel(t.Context())
		first := w.StartAcquire(ctx, l, "orders", time.Minute, redlock.Wait(0))
		second := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(time.Second))
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 1, gate.Waiters("orders"), "one entry for a locker")
		require.InDelta(t, wire.ListTTL, gate.TTL(listName("orders")), float64(time.Second))
		cancel()
		<-first.Done
		require.ErrorIs(t, first.Err, context.Canceled)
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 1, gate.Waiters("orders"), "its place goes to the next caller")
		<-second.Done
		require.ErrorIs(t, second.Err, redlock.ErrHeld)
		time.Sleep(10 * time.Millisecond)
		w.RequireNoWaiters("orders")
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestALockThatWasWaitedForLeavesNothingInTheList(t *testing.T) {
	for name, end := range map[string]func(l *redlock.Locker, k *redlock.Lock){
		"released": func(_ *redlock.Locker, k *redlock.Lock) { require.NoError(t, k.Release(context.Background())) },
		"lost":     func(_ *redlock.Locker, k *redlock.Lock) { <-k.Done() },
		"closed":   func(l *redlock.Locker, _ *redlock.Lock) { require.NoError(t, l.Close()) },
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", time.Minute)
				l := w.Open()
				next := w.StartWaiting(l, "orders")
				require.NoError(t, k.Release(t.Context()))
				end(l, next.Granted(t))
				time.Sleep(10 * time.Millisecond)
				w.RequireNoWaiters("orders")
			})
		})
	}
}

func TestAWakeUpForSomebodyWhoGivesUpIsPassedOn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for delay := time.Duration(0); delay < time.Millisecond; delay += 37 * time.Microsecond {
			k := w.Hold(w.Open(), "orders", time.Minute)
			ctx, cancel := context.WithCancel(t.Context())
			first := w.StartAcquire(ctx, w.Open(), "orders", time.Minute, redlock.Wait(0))
			time.Sleep(10 * time.Millisecond)
			second := w.StartWaiting(w.Open(), "orders")
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(delay)
			cancel()
			<-first.Done
			if first.Err == nil {
				require.NoError(t, first.Lock.Release(t.Context()))
			}
			require.NoError(t, second.Granted(t).Release(t.Context()))
			require.Less(t, second.At.Sub(released), 3*world.HandoverTime, "cancelled %v after the release", delay)
		}
	})
}

func TestAWaiterThatCrashedIsPassedOverAndForgottenWithinAMinute(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Minute)
		l := w.Open()
		gate := w.GateOf(l, "orders")
		_, err := gate.Server().ZAdd(listName("orders"), 1, "redlock/crashed") // the first, and deaf
		require.NoError(t, err)
		gate.Server().SetTTL(listName("orders"), wire.ListTTL)
		next := w.StartWaiting(l, "orders")
		k = requireHandover(t, k, next)

		_, err = gate.Server().ZAdd(listName("orders"), 1, "redlock/crashed")
		require.NoError(t, err)
		gate.Server().SetTTL(listName("orders"), wire.ListTTL)
		next = w.StartWaiting(w.Open(), "orders")
		require.NoError(t, k.Renew(t.Context(), 10*time.Minute))
		time.Sleep(wire.ListTTL * 3 / 2) // others who wait do not keep its entry alive
		members, err := gate.Server().ZMembers(listName("orders"))
		require.NoError(t, err)
		require.Len(t, members, 1)
		require.NotContains(t, members, "redlock/crashed")
		require.NoError(t, k.Release(t.Context()))
		next.Granted(t)
	})
}

func TestACrashedHoldersKeyIsTakenWhenItExpires(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		for _, n := range []time.Duration{300, 1500, 1234, 4321} {
			ttl := n * time.Millisecond
			w.Hold(w.Open(), "orders", ttl) // and never released
			begin := time.Now()
			var waiting []*world.Acquiring
			for range 4 {
				waiting = append(waiting, w.StartWaiting(w.Open(), "orders"))
			}
			time.Sleep(time.Until(begin.Add(ttl + 6*time.Millisecond)))
			taken := 0
			for _, a := range waiting {
				if a.IsOver() {
					taken++
					require.Less(t, a.At.Sub(begin), ttl+5*time.Millisecond)
				}
			}
			require.Equal(t, 1, taken)
			var group sync.WaitGroup
			for _, a := range waiting {
				group.Go(func() { require.NoError(t, a.Granted(t).Release(t.Context())) })
			}
			group.Wait()
		}
	})
}

func TestAReleaseReleasesWithoutAnyRightToLists(t *testing.T) {
	for _, right := range []string{"Z", "ZREM", "ZPOPMIN", "PUBLISH", "TIME", "ZADD"} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			holder := w.Open()
			k := w.Hold(holder, "orders", time.Minute)
			w.Each(func(f *world.Node) { f.Fail(forbidding(right)) })
			waiter := w.Open()
			next := w.StartWaiting(waiter, "orders")
			for _, l := range []*redlock.Locker{holder, waiter} {
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(time.Millisecond)
				require.Zero(t, w.Count("orders", k.Token()), right)
				for _, n := range l.Stats().Nodes {
					require.Zero(t, n.Debts, right)
				}
				k = next.Granted(t)
			}
		})
	}
}

func TestALostAttemptWakesThoseInWhoseWayItStoodAtTheGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		w.Hold(holder, "orders", time.Hour)
		w.GateOf(l, "orders").Server().Del("orders") // so that newcomers win there, and nowhere else
		w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(0))
		time.Sleep(10 * time.Second)
		for range 10 {
			attempts := l.Stats().Attempts
			_, err := holder.TryAcquire(t.Context(), "orders", time.Minute)
			require.ErrorIs(t, err, redlock.ErrHeld)
			time.Sleep(2 * time.Millisecond)
			require.Greater(t, l.Stats().Attempts, attempts)
			time.Sleep(3 * time.Second)
		}
	})
}

func TestALockerThatSawOthersWaitJoinsTheListAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, other := w.Open(), w.Open()
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		gate := world.GateIndex(l, "orders")
		elsewhere := w.Nodes[(gate+1)%3]
		next := w.StartWaiting(other, "orders")
		require.NoError(t, k.Release(t.Context()))
		k = next.Granted(t)
		time.Sleep(100 * time.Millisecond)
		sets := len(elsewhere.Commands("SET orders"))
		again := w.StartWaiting(l, "orders")
		require.Len(t, elsewhere.Commands("SET orders"), sets)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, again.Granted(t).Release(t.Context()))

		time.Sleep(time.Second) // forgotten: it may ask all nodes at once again
		w.Hold(other, "orders", time.Minute)
		sets = len(elsewhere.Commands("SET orders"))
		w.StartWaiting(l, "orders")
		require.Len(t, elsewhere.Commands("SET orders"), sets+1)
	})
}

// forbidding is a server whose user lacks the right to commands that begin in a certain way.
func forbidding(command string) func(string) string {
	return func(s string) string {
		if strings.HasPrefix(s, command) {
			return "NOPERM this user has no permissions to run the command"
		}
		return ""
	}
}

func TestOptionsApplyToLocksThatWereWaitedFor(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		next := w.StartWaiting(w.Open(), "orders", redlock.AutoRenew(), redlock.MaxHold(25*time.Second),
			redlock.Owner("me"))
		require.NoError(t, k.Release(t.Context()))
		k = next.Granted(t)
		require.True(t, strings.HasPrefix(k.Token(), "me/"))
		require.Equal(t, 3, w.Count("orders", k.Token()))
		time.Sleep(20 * time.Second)
		require.NoError(t, k.Err(), "renewed")
		<-k.Done()
		require.ErrorContains(t, k.Err(), "MaxHold")
		require.InDelta(t, 24.5, time.Since(next.At).Seconds(), 0.5)
	})
}

func TestNewcomersWhoShareTheVotesSoonAgree(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		for i, f := range w.Nodes {
			f.Delay(time.Duration(1+i) * 100 * time.Microsecond)
		}
		var lockers []*redlock.Locker
		for range 6 {
			lockers = append(lockers, w.Open())
		}
		for range 20 {
			begin := time.Now()
			var group sync.WaitGroup
			for _, l := range lockers {
				group.Go(func() {
					k, err := l.Acquire(t.Context(), "orders", time.Minute, redlock.Wait(0))
					require.NoError(t, err)
					require.NoError(t, k.Release(t.Context()))
				})
			}
			group.Wait()
			require.Less(t, time.Since(begin), 6*20*time.Millisecond)
			time.Sleep(time.Second)
			w.RequireNoKey("orders")
		}
	})
}

func TestAWaiterWhomTheGateFavoursIsWokenAllTheSame(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		gate := w.GateOf(l, "orders")
		k := w.Hold(holder, "orders", time.Minute)
		gate.Server().Del("orders") // it lost the key; the others hold it
		next := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(0))
		time.Sleep(10 * time.Second)
		require.False(t, next.IsOver())
		attempts := l.Stats().Attempts
		time.Sleep(10 * time.Second)
		require.Less(t, l.Stats().Attempts-attempts, uint64(80), "it does not ask ever faster")
		require.Equal(t, 1, gate.Waiters("orders"))
		released := time.Now()
		require.NoError(t, k.Release(t.Context()))
		next.Granted(t)
		require.Less(t, next.At.Sub(released), 2*world.HandoverTime)
	})
}

func TestCloseEndsTheWaitingAndLeavesTheLists(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "orders", time.Minute)
		l := w.Open()
		head, behind := w.StartWaiting(l, "orders"), w.StartWaiting(l, "orders")
		begin := time.Now()
		require.NoError(t, l.Close())
		require.Less(t, time.Since(begin), 10*time.Millisecond)
		for _, a := range []*world.Acquiring{head, behind} {
			<-a.Done
			require.ErrorIs(t, a.Err, redlock.ErrClosed)
			require.ErrorIs(t, a.Err, redlock.ErrHeld)
		}
		w.RequireNoWaiters("orders")
		_, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.ErrorIs(t, err, redlock.ErrClosed)
	})
}

func TestWaitedTellsAWakeUpFromPolling(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		woken := make(chan bool, 1)
		l := w.Open(redlock.WithTrace(&redlock.Trace{Waited: func(_ context.Context, i redlock.WaitedInfo) { woken <- i.Woken }}))
		wasWoken := func(holder *redlock.Locker, key string, free func(*redlock.Lock), opts ...redlock.AcquireOption) bool {
			k, err := holder.Acquire(t.Context(), key, time.Minute)
			require.NoError(t, err)
			waiter := w.StartWaiting(l, key, opts...)
			time.Sleep(100 * time.Millisecond)
			free(k)
			waiter.Granted(t)
			return <-woken
		}
		release := func(k *redlock.Lock) { require.NoError(t, k.Release(t.Context())) }
		erase := func(k *redlock.Lock) { w.Each(func(n *world.Node) { n.Server().Del(k.Key()) }) }
		require.True(t, wasWoken(w.Open(), "a", release), "by another Locker")
		require.True(t, wasWoken(w.Open(), "b", release, redlock.Shared()), "a reader")
		require.True(t, wasWoken(l, "c", release), "by its own Locker")
		require.False(t, wasWoken(w.Open(), "d", erase))
	})
}

// Operators must be able to see that callers are queueing for a key.
func TestWaitingIsSeen(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var mu sync.Mutex
		var waits []redlock.WaitInfo
		var waited []redlock.WaitedInfo
		l := w.Open(redlock.WithTrace(&redlock.Trace{
			Waiting: func(_ context.Context, i redlock.WaitInfo) { mu.Lock(); defer mu.Unlock(); waits = append(waits, i) },
			Waited: func(_ context.Context, i redlock.WaitedInfo) {
				mu.Lock()
				defer mu.Unlock()
				waited = append(waited, i)
			},
		}))
		k := w.Hold(w.Open(), "orders", time.Minute)
		first := w.StartWaiting(l, "orders")
		second := w.StartAcquire(t.Context(), l, "orders", time.Minute, redlock.Wait(300*time.Millisecond))
		time.Sleep(10 * time.Millisecond)
		require.Equal(t, 2, l.Stats().Waiting)
		<-second.Done
		require.Equal(t, 1, l.Stats().Waiting)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, first.Granted(t).Release(t.Context()))
		_, err := l.Acquire(t.Context(), "other", time.Minute)
		require.NoError(t, err)

		s := l.Stats()
		require.Zero(t, s.Waiting)
		require.Equal(t, []uint64{2, 1}, []uint64{s.Acquired, s.Waited})
		require.Equal(t, s.Attempts, s.Acquired+s.Held+s.NoQuorum)
		require.GreaterOrEqual(t, s.Attempts, uint64(4))
		require.GreaterOrEqual(t, s.WaitTime, 310*time.Millisecond)
		require.Equal(t, w.GateOf(l, "orders").Addr, waits[0].Gate)
		require.Contains(t, waits, redlock.WaitInfo{Key: "orders"}, "the one in the local queue")
		require.Len(t, waited, 2, "an acquire that does not wait is not told")
		require.ErrorIs(t, waited[0].Err, redlock.ErrHeld)
		require.Equal(t, 300*time.Millisecond, waited[0].Elapsed)
		require.NoError(t, waited[1].Err)
		require.GreaterOrEqual(t, waited[1].Attempts, 3)
	})
}

// The release and the wake-up take a round trip, and the attempt of the woken caller takes another.
func TestAKeyIsHandedOverInTwoRoundTripsAtAnyDistance(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		for _, away := range []time.Duration{2 * time.Millisecond, 10 * time.Millisecond, 30 * time.Millisecond} {
			for _, f := range w.Nodes {
				f.Delay(away)
			}
			a, b := w.Open(world.Patient), w.Open(world.Patient)
			time.Sleep(time.Second)
			k := w.Hold(a, "orders", 10*time.Second)
			for range 20 {
				next := w.StartWaiting(b, "orders")
				time.Sleep(3 * time.Second)
				released := time.Now()
				require.NoError(t, k.Release(t.Context()))
				k = next.Granted(t)
				require.Less(t, next.At.Sub(released), 2*away+time.Millisecond)
				a, b = b, a
			}
			require.NoError(t, k.Release(t.Context()))
		}
	})
}

// Each process is near another node. The one near the gate could always take the key again first.
func TestLockersFarFromTheGateAreNotStarved(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		lockers := race{lockers: 3, nodes: 3, away: 5 * time.Millisecond, zones: true}.open(w, 1)
		grants, _ := contest(t, lockers, 3, []string{"orders"}, 100*time.Millisecond, 20*time.Second)
		for _, n := range grants {
			require.Greater(t, n, 30, "%v", grants)
		}
	})
}

func TestWhoGivesUpInTheLocalQueueIsToldSo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		begin := time.Now()
		_, err = l.Acquire(t.Context(), "orders", time.Minute)
		require.Equal(t, 750*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, err, redlock.ErrNotAcquired)
		require.EqualError(t, err, `redlock: acquire "orders": the key is held by this process, `+
			"with a lock that is 750ms old; waited 750ms"+ownLockAdvice)

		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err = l.Acquire(ctx, "orders", time.Minute)
		require.Equal(t, 2750*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		last := w.StartWaiting(l, "orders") // whoever gave up in front of it does not hold it up
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, last.Granted(t).Release(t.Context()))
		time.Sleep(time.Second)
		require.Zero(t, seam.LayersOf(l).Lines.Len(), "the queue vanishes with its last caller")
	})
}

func TestTheListSharesTheSlotOfItsKey(t *testing.T) {
	for key, list := range map[string]string{
		"orders": "{orders}:redlock-waiters", "{orders}:4711": "{orders}:4711:redlock-waiters", "a{b}c": "a{b}c:redlock-waiters",
		"{}orders": "{{}orders}:redlock-waiters", "or{ders": "{or{ders}:redlock-waiters", "or}d{ers": "{or}d{ers}:redlock-waiters", "a{}{b}": "{a{}{b}}:redlock-waiters",
	} {
		require.Equal(t, list, listName(key))
	}
}

// slotPart is what Redis hashes of a key, by its cluster specification.
func slotPart(key string) string {
	for i := range key {
		if key[i] != '{' {
			continue
		}
		for j := i + 1; j < len(key); j++ {
			if key[j] == '}' {
				if j > i+1 {
					return key[i+1 : j]
				}
				return key
			}
		}
		return key
	}
	return key
}

func TestTheListOfAnyKeyWithoutBracesInsideSharesItsSlot(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		key := rapid.StringMatching(`[ab:]{1,8}(\{[ab]{1,3}\})?[ab{]{0,3}`).Draw(t, "key")
		require.Equal(t, slotPart(key), slotPart(listName(key)))
	})
}
