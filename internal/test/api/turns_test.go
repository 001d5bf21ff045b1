package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// longestPoll is the longest sleep of a waiter that hears wake-ups.
const longestPoll = 4 * time.Second

// openAt opens one Locker for each round trip to the nodes.
func openAt(w *world.World, trips ...time.Duration) (lockers []*redlock.Locker) {
	for i, trip := range trips {
		way := trip/2 + time.Duration(50+i)*time.Microsecond
		lockers = append(lockers, openAway(w, func(int) (up, down time.Duration) { return way, way }))
	}
	time.Sleep(time.Second)
	return lockers
}

// takeTurns lets callers of each Locker call Do in a loop until there were so many turns, and counts those of each.
func takeTurns(
	t *testing.T, lockers []*redlock.Locker, callers, total int, work time.Duration, opts ...redlock.AcquireOption,
) []int {
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	turns := make([]int, len(lockers))
	dice := rand.New(rand.NewPCG(1, 2))
	var mu sync.Mutex
	var group sync.WaitGroup
	for i, l := range lockers {
		for range callers {
			group.Go(func() {
				for ctx.Err() == nil {
					_ = l.Do(ctx, "orders", 20*time.Second, func(context.Context, *redlock.Lock) error {
						mu.Lock()
						turns[i]++
						total--
						if total == 0 {
							cancel()
						}
						lasts := work/2 + time.Duration(dice.Int64N(int64(work))) // or the permits would move in step
						mu.Unlock()
						time.Sleep(lasts)
						return nil
					}, opts...)
				}
			})
		}
	}
	group.Wait()
	require.ErrorIs(t, ctx.Err(), context.Canceled, "too few turns in an hour: %v", turns)
	return turns
}

func requireFair(t *testing.T, turns []int) {
	t.Helper()
	require.GreaterOrEqual(t, float64(slices.Min(turns)), 0.8*float64(slices.Max(turns)), "%v", turns)
}

// freeze keeps a Locker from acting on wake-ups, while the nodes still count it as listening.
func freeze(l *redlock.Locker) { freezable(l).Store(true) }

// freezable returns a switch that freezes l. It must be called before the first wake-up.
func freezable(l *redlock.Locker) *atomic.Bool {
	frozen := new(atomic.Bool)
	for _, n := range seam.LayersOf(l).Nodes.All() {
		wake := n.Listener.Wake
		n.Listener.Wake = func(message string) {
			if !frozen.Load() {
				wake(message)
			}
		}
	}
	return frozen
}

var unequalTrips = []time.Duration{0, 0, 2 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond}

func TestWaitersTakeTurnsAtAnyDistance(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		for _, c := range []struct{ permits, callers int }{{1, 1}, {1, 3}, {3, 3}, {20, 10}} {
			t.Run(fmt.Sprintf("%d nodes, %d permits, %d callers", nodes, c.permits, c.callers), func(t *testing.T) {
				if nodes == 1 || c.permits == 20 {
					long.Test(t)
				}
				world.Run(t, nodes, func(t *testing.T, w *world.World) {
					total := max(100, 20*c.permits)
					requireFair(t, takeTurns(t, openAt(w, unequalTrips...), c.callers, total, time.Second, redlock.Permits(c.permits)))
				})
			})
		}
	}
}

// The holds end before, with and after the promise that their release makes.
func TestWaitersTakeTurnsAfterMinHold(t *testing.T) {
	for _, ms := range []time.Duration{100, 230, 250, 270, 2000} {
		t.Run(fmt.Sprint(ms*time.Millisecond), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				begin := time.Now()
				requireFair(t, takeTurns(t, openAt(w, unequalTrips...), 1, 50, time.Millisecond, redlock.MinHold(ms*time.Millisecond)))
				require.Less(t, time.Since(begin), time.Second+51*(ms+100)*time.Millisecond, "the key is not left idle")
			})
		})
	}
}

// Without stored promises the order is not strict: a waiter that has waited out one turn may take the key while a
// distant waiter has a later one. So the shares are equal only in the long run.
func TestWaitersTakeTurnsWithoutTheRightToPromisesOrTheTime(t *testing.T) {
	for forbidden, total := range map[string]int{wire.PromiseName("orders", 0): 400, "TIME": 100} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Each(func(f *world.Node) {
				f.Fail(func(command string) string {
					if strings.Contains(command, forbidden) && !strings.HasPrefix(command, "SCRIPT") {
						return "NOPERM this user has no permissions to run the command"
					}
					return ""
				})
			})
			requireFair(t, takeTurns(t, openAt(w, unequalTrips...), 1, total, 100*time.Millisecond))
		})
	}
}

func TestLockersThatCannotBeWokenTakeTurns(t *testing.T) {
	for _, right := range []string{"SUBSCRIBE", "PUBLISH"} {
		for _, permits := range []int{1, 2} {
			t.Run(fmt.Sprint(right, "/", permits), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					lockers := openAt(w, 0, 0, 0, 20*time.Millisecond)
					if right == "SUBSCRIBE" { // the first two have subscribed, and stay so while they wait for another key
						key := keyAt(lockers[0], world.GateIndex(lockers[0], "orders"))
						w.Hold(lockers[3], key, time.Hour)
						w.StartWaiting(lockers[0], key)
						w.StartWaiting(lockers[1], key)
					}
					w.Each(func(f *world.Node) { f.Fail(forbidding(right)) })
					requireFair(t, takeTurns(t, lockers, permits, 100, 300*time.Millisecond, redlock.Permits(permits)))
				})
			})
		}
	}
}

func TestALockerWhoseWakeUpsVanishGetsItsTurns(t *testing.T) {
	for _, work := range []time.Duration{20 * time.Millisecond, 5 * time.Second} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			lockers := openAt(w, 0, 0, 0)
			freeze(lockers[0])
			turns := takeTurns(t, lockers, 1, 150, work, redlock.WaitForever())
			require.GreaterOrEqual(t, turns[0], turns[1]*2/3, "%v", turns)
		})
	}
}

func TestWaitersTakeTurnsAfterExpiries(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "orders", 10*time.Second)
		lockers := openAt(w, 50*time.Millisecond, 20*time.Millisecond, 0, 0)
		var waiting []*world.Acquiring
		for _, l := range lockers { // none of them releases
			waiting = append(waiting, w.StartAcquire(t.Context(), l, "orders", 3*time.Second, redlock.WaitForever()))
			time.Sleep(time.Second)
		}
		for i, a := range waiting[1:] {
			a.Granted(t)
			require.True(t, waiting[i].IsOver(), "waiter %d was overtaken", i)
			require.InDelta(t, 3*time.Second, a.At.Sub(waiting[i].At), float64(200*time.Millisecond))
		}
	})
}

func TestFrozenWaitersDelayTheNextOneLittle(t *testing.T) {
	for frozen, bound := range map[int]time.Duration{1: wire.PromiseLife, 10: longestPoll + wire.PromiseLife} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", time.Hour)
			for range frozen {
				l := w.Open(world.Patient)
				freeze(l)
				w.StartWaiting(l, "orders")
			}
			next := w.StartWaiting(w.Open(), "orders")
			time.Sleep(20 * time.Second)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			next.Granted(t)
			require.Less(t, next.At.Sub(released), bound+10*time.Millisecond, "%d frozen", frozen)
		})
	}
}

func TestAHandOverIsPromptAndInOrderAfterTheListHasExpired(t *testing.T) {
	for _, permits := range []int{1, 4} {
		for _, after := range []time.Duration{-time.Second, 10 * time.Millisecond, time.Second, wire.ListLife + time.Second} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := holdPermits(w, w.Open(), permits, redlock.AutoRenew())[0]
				a, b := w.Open(), w.Open()
				expiry := time.Now().Add(wire.ListLife)
				var waiting []*world.Acquiring
				for range permits {
					for _, l := range []*redlock.Locker{a, b} {
						waiting = append(waiting, w.StartWaiting(l, "exports", redlock.Permits(permits)))
					}
				}
				time.Sleep(time.Until(expiry.Add(after)))
				for i, next := range waiting {
					require.NoError(t, k.Release(t.Context()))
					time.Sleep(world.HandoverTime)
					require.True(t, next.IsOver(), "waiter %d of %d permits, %v after the expiry", i, permits, after)
					k = next.Granted(t)
				}
			})
		}
	}
}

func TestWaitersForPermitsFollowTheirPollerToAnotherGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		locks := holdPermits(w, w.Open(), 4, redlock.AutoRenew())
		l := w.Open()
		var waiting []*world.Acquiring
		for range locks {
			waiting = append(waiting, w.StartWaiting(l, "exports", redlock.Permits(4)))
		}
		gate := w.GateOf(l, "exports")
		gate.Stop()
		time.Sleep(time.Second)
		require.Equal(t, 4, w.GateOf(l, "exports").Waiters("exports"))
		gate.Start()
		time.Sleep(2 * longestPoll)
		require.Equal(t, 4, gate.Waiters("exports"), "it is the gate again")
		for i, next := range waiting {
			require.NoError(t, locks[i].Release(t.Context()))
			time.Sleep(world.HandoverTime)
			require.True(t, next.IsOver(), "waiter %d", i)
		}
		w.RequireNoWaiters("exports")
	})
}

func TestPermitsThatExpireTogetherAreAllHandedOut(t *testing.T) {
	const n = 40
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		locks := holdPermits(w, w.Open(), n)
		expiry := time.Now().Add(time.Minute)
		lockers := []*redlock.Locker{w.Open(), w.Open()}
		var waiting []*world.Acquiring
		for i := range locks {
			waiting = append(waiting, w.StartWaiting(lockers[i%2], "exports", redlock.Permits(n)))
		}
		for _, next := range waiting {
			next.Granted(t)
			require.Less(t, next.At.Sub(expiry), 10*time.Millisecond)
		}
	})
}

func TestOneWaiterPollsForAllPermitsOfItsLocker(t *testing.T) {
	const n = 40
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holdPermits(w, w.Open(), n, redlock.AutoRenew())
		l := w.Open()
		for range n {
			w.StartAcquire(t.Context(), l, "exports", time.Minute, redlock.Permits(n), redlock.WaitForever())
		}
		time.Sleep(10 * time.Second)
		attempts := l.Stats().Attempts
		time.Sleep(time.Minute)
		require.Less(t, l.Stats().Attempts-attempts, uint64(35))
		require.Equal(t, n, w.GateOf(l, "exports").Waiters("exports"))
	})
}

func TestTheLastFreePermitIsFound(t *testing.T) {
	const n = 100
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := holdPermits(w, w.Open(), n)[n/2]
		for _, wait := range []redlock.AcquireOption{nil, redlock.Wait(time.Nanosecond), redlock.WaitForever()} {
			require.NoError(t, k.Release(t.Context()))
			l := w.Open()
			begin := time.Now()
			if wait == nil {
				k = w.Hold(l, "exports", time.Minute, redlock.Permits(n))
			} else {
				k = w.StartAcquire(t.Context(), l, "exports", time.Minute, redlock.Permits(n), wait).Granted(t)
			}
			require.Equal(t, n/2, k.Permit())
			require.Less(t, time.Since(begin), world.HandoverTime)
		}
	})
}

func TestTheWaitLimitHoldsIfEveryNodeHasMissedGrants(t *testing.T) {
	const n, trip, limit = 90, 60 * time.Millisecond, 100 * time.Millisecond
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holdPermits(w, w.Open(), n)
		l := w.Open()
		for permit := range n {
			w.Nodes[permit%3].Server().Del(wire.PermitName("exports", permit))
		}
		w.Each(func(f *world.Node) { f.Delay(trip) })
		begin := time.Now()
		_, err := l.Acquire(t.Context(), "exports", time.Minute, redlock.Permits(n), redlock.Wait(limit))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.Less(t, time.Since(begin), limit+5*trip)
	})
}

func TestADeadTokenAtTheGateDoesNotDelayAHandOver(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.GateOf(l, "orders").Store("orders", newToken("dead"), time.Hour)
		k := w.Hold(l, "orders", time.Minute)
		waiting := []*world.Acquiring{w.StartWaiting(w.Open(), "orders"), w.StartWaiting(w.Open(), "orders")}
		for _, next := range waiting {
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(world.HandoverTime)
			require.True(t, next.IsOver())
			k = next.Granted(t)
		}
	})
}

func TestAWaiterLooksPastADeadTokenBeforeItGivesUp(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		gate := w.GateOf(l, "orders")
		w.Hold(w.Open(), "orders", time.Minute)
		next := w.StartAcquire(t.Context(), l, "orders", time.Minute)
		time.Sleep(100 * time.Millisecond)
		w.Each(func(f *world.Node) {
			if f != gate { // the release has missed the gate
				f.Server().Del("orders")
			}
		})
		next.Granted(t)
	})
}

func TestAHolderHealsANodeOnceARivalsTokenIsGone(t *testing.T) {
	for _, gone := range []time.Duration{time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond} {
		for _, delay := range []time.Duration{0, time.Millisecond} { // its answer comes before the verdict, or after
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				w.Nodes[0].Store("orders", newToken("rival"), gone+delay)
				w.Nodes[0].Delay(delay)
				k := w.Hold(l, "orders", time.Minute)
				time.Sleep(time.Second)
				require.Equal(t, 3, w.Count("orders", k.Token()), "gone after %v", gone)
			})
		}
	}
}

func TestHealingGivesUpOnATokenThatStays(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("orders", "rival", time.Hour)
		w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(10 * time.Second)
		require.Len(t, w.Nodes[0].Commands("EVALSHA "+world.RenewScript.SHA), 5)
		require.Equal(t, "rival", w.Nodes[0].Value("orders"))
	})
}

func TestACallerBehindItsOwnLockerGetsAKeyThatWasDeleted(t *testing.T) {
	for name, c := range map[string]struct {
		keys    []string
		permits int
	}{"plain": {[]string{"b"}, 1}, "the second of two keys": {[]string{"a", "b"}, 1}, "permits": {[]string{"b"}, 3}} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				var locks []*redlock.Lock
				for range c.permits {
					k, err := l.AcquireAll(t.Context(), c.keys, time.Hour, redlock.Permits(c.permits))
					require.NoError(t, err)
					locks = append(locks, k)
				}
				time.Sleep(world.HandoverTime)
				w.Each(func(f *world.Node) { f.Server().Del(wire.PermitName("b", locks[0].Permit())) })
				next, err := l.Acquire(t.Context(), "b", time.Hour, redlock.Permits(c.permits))
				require.NoError(t, err)
				require.Equal(t, locks[0].Permit(), next.Permit())
				require.ErrorIs(t, locks[0].Err(), redlock.ErrLost, "the two do not overlap")
				for _, k := range locks[1:] {
					require.NoError(t, k.Err())
				}
			})
		})
	}
}

func TestACallerBehindItsOwnLockerLearnsOfAnOutage(t *testing.T) {
	for name, fail := range map[string]func(*world.Node){"stopped": (*world.Node).Stop, "hung": (*world.Node).Hang} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open(redlock.WithRestartGuard(redlock.GuardOff)) // which does not watch the nodes
				k, err := l.Acquire(t.Context(), "orders", time.Hour)
				require.NoError(t, err)
				reasons := make(chan error, 10)
				w.StartWaiting(l, "orders", redlock.OnWait(func(reason error) { reasons <- reason }))
				require.ErrorIs(t, <-reasons, redlock.ErrHeld)

				fail(w.Nodes[0])
				fail(w.Nodes[1])
				_, err = l.Acquire(t.Context(), "orders", time.Hour)
				requireClasses(t, err, redlock.ErrNotAcquired, redlock.ErrNoQuorum)
				time.Sleep(time.Second)
				require.Len(t, reasons, 1)
				require.ErrorIs(t, <-reasons, redlock.ErrNoQuorum)
				require.NoError(t, k.Err(), "an outage is not a loss")
			})
		})
	}
}
