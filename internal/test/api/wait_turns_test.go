package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/long"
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
		// The listener's type is internal to the transport.
		hook := reflect.ValueOf(n.Listener).Elem().FieldByName("Wake").Addr().Interface().(*func(string))
		wake := *hook
		*hook = func(message string) {
			if !frozen.Load() {
				wake(message)
			}
		}
	}
	return frozen
}

var unequalTrips = []time.Duration{0, 0, 2 * time.Millisecond, 20 * time.Millisecond, 50 * time.Millisecond}

func TestWaitersTakeTurnsAtAnyDistance(t *testing.T) {
	long.Test(t)
	for _, nodes := range []int{1, 3} {
		for _, c := range []struct{ permits, callers int }{{1, 1}, {1, 3}, {3, 3}, {20, 10}} {
			t.Run(fmt.Sprintf("%d nodes, %d permits, %d callers", nodes, c.permits, c.callers), func(t *testing.T) {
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
	long.Test(t)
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
	long.Test(t)
	for forbidden, total := range map[string]int{wire.ReservationName("orders", 0): 400, "TIME": 100} {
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

// With two permits, a Locker's turns also depend on how long it works and how late it polls. So the shares are equal
// only in the long run.
func TestLockersThatCannotBeWokenTakeTurns(t *testing.T) {
	long.Test(t)
	for _, right := range []string{"SUBSCRIBE", "PUBLISH"} {
		for permits, total := range map[int]int{1: 100, 2: 300} {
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
					requireFair(t, takeTurns(t, lockers, permits, total, 300*time.Millisecond, redlock.Permits(permits)))
				})
			})
		}
	}
}

func TestALockerWhoseWakeUpsVanishGetsItsTurns(t *testing.T) {
	long.Test(t)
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
	long.Test(t)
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
	for frozen, bound := range map[int]time.Duration{1: wire.ReservationTTL, 10: longestPoll + wire.ReservationTTL} {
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
		for _, after := range []time.Duration{-time.Second, 10 * time.Millisecond, time.Second, wire.ListTTL + time.Second} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := holdPermits(w, w.Open(), permits, redlock.AutoRenew())[0]
				a, b := w.Open(), w.Open()
				expiry := time.Now().Add(wire.ListTTL)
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

// keyAt returns a key whose gate is the given node.
func keyAt(l *redlock.Locker, gate int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("key", i); world.GateIndex(l, key) == gate {
			return key
		}
	}
}

func TestTheOrderOfArrivalHoldsWhereTheGateIsFarAway(t *testing.T) {
	long.Test(t)
	const hold = 50 * time.Millisecond
	for _, away := range []time.Duration{0, 20 * time.Millisecond, 150 * time.Millisecond} {
		for _, callers := range []int{1, 3} {
			for _, keys := range []int{1, 2} {
				t.Run(fmt.Sprintf("gate %v away, %d callers, %d keys", away, callers, keys), func(t *testing.T) {
					world.Run(t, 3, func(t *testing.T, w *world.World) {
						lockers := []*redlock.Locker{w.Open(), w.Open()}
						names := []string{keyAt(lockers[0], 1), keyAt(lockers[0], 0)}[:keys]
						if away > 0 {
							w.Nodes[1].Delay(away)
						}
						time.Sleep(time.Second)
						grants, longest := contest(t, lockers, callers, names, hold, min(80*(hold+away), 15*time.Second))
						t.Logf("grants %v, longest wait %v", grants, longest)
						require.InDelta(t, grants[0], grants[1], float64(grants[0]+grants[1])/5)
						if keys == 1 { // several have as many lists, and one may wait in either
							require.Less(t, longest, time.Duration(callers)*4*(hold+3*away)+world.HandoverTime)
						}
					})
				})
			}
		}
	}
}
