package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestASlowGateStarvesNobody(t *testing.T) {
	long.Test(t)
	for _, away := range []time.Duration{40 * time.Millisecond, 150 * time.Millisecond} {
		t.Run(fmt.Sprint(away), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				const callers = 24
				l, other := w.Open(), w.Open()
				w.Each(func(f *world.Node) { f.Delay(5 * time.Millisecond) })
				slow := w.Nodes[0]
				slow.Delay(away)
				var wg sync.WaitGroup
				ended := make(chan struct{})
				wg.Go(func() {
					defer close(ended)
					cycles, failed := cycleKeys(w, l, callers, 2*time.Second)
					t.Logf("%d cycles", cycles)
					require.Zero(t, failed)
					require.Greater(t, cycles, callers*2000/12/2, "half of what the quick nodes alone allow")
				})
				for i, keys := 0, 0; keys < 5; i++ {
					key := fmt.Sprint("shared", i)
					if w.GateOf(l, key) != slow {
						continue
					}
					keys++
					for _, x := range []*redlock.Locker{l, other} {
						wg.Go(func() {
							for grants := 0; ; grants++ {
								select {
								case <-ended:
									require.Greater(t, grants, 2, "of %s", key)
									return
								default:
								}
								k, err := x.Acquire(t.Context(), key, 10*time.Second, redlock.Wait(3*time.Second))
								require.NoError(t, err)
								time.Sleep(20 * time.Millisecond)
								require.NoError(t, k.Release(t.Context()))
							}
						})
					}
				}
				wg.Wait()
			})
		})
	}
}

func TestGateWithoutAVoteStillWakesWaiters(t *testing.T) {
	for i := range 3 {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			w.Nodes[i].RestartEmpty()
			k := w.Hold(w.Open(), "orders", time.Minute)
			next := w.StartWaiting(w.Open(), "orders")
			time.Sleep(3 * time.Second)
			requireHandover(t, k, next)
			require.Empty(t, w.Nodes[i].Commands("SET orders"))
		})
	}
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

// The gate was down at a release, and the process that owes it the release has ended.
func TestADeadTokenAtTheGateKeepsNoWaiterFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		former, a, b := w.Open(), w.Open(), w.Open()
		gate := w.GateOf(a, "orders")
		k := w.Hold(former, "orders", 10*time.Minute)
		time.Sleep(time.Second)
		gate.Stop()
		require.NoError(t, k.Release(t.Context()), "a quorum has confirmed")
		_ = former.Close() // the process ends, and nobody pays what it owes
		gate.Start()
		time.Sleep(5 * time.Second) // all have found the gate again

		k = w.Hold(a, "orders", 10*time.Second)
		got := world.Go(func() error {
			_, err := b.Acquire(t.Context(), "orders", 10*time.Second, redlock.Wait(time.Minute))
			return err
		})
		time.Sleep(time.Second)
		require.NoError(t, k.Release(t.Context()))
		released := time.Now()
		require.NoError(t, <-got, "free for %v", time.Since(released))
		require.Less(t, time.Since(released), 5*time.Second)
	})
}

// Each call gives up before it has met the token for two seconds, but together they meet it for longer.
func TestADeadTokenAtTheGateKeepsNoImpatientWaitersFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		gate := w.GateOf(b, "orders")
		gate.Store("orders", newToken("dead"), 10*time.Minute)
		k := w.Hold(a, "orders", 10*time.Second)
		got := make(chan error, 4)
		for i := range cap(got) {
			go func() {
				time.Sleep(time.Duration(i) * 170 * time.Millisecond)
				for begin := time.Now(); time.Since(begin) < time.Minute; {
					k, err := b.Acquire(t.Context(), "orders", 10*time.Second)
					if err == nil {
						got <- k.Release(t.Context())
						return
					}
					time.Sleep(time.Millisecond)
				}
				got <- errors.New("nobody has the key")
			}()
		}
		time.Sleep(2 * time.Second)
		require.NoError(t, k.Release(t.Context()))
		for range cap(got) {
			require.NoError(t, <-got)
		}
	})
}

// It is within the node timeout, but a round for such a short TTL ends before.
func TestAGateThatIsTooSlowForTheTTLKeepsNobodyFromAFreeKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		gate := w.GateOf(b, "orders")
		w.Hold(a, "orders", 400*time.Millisecond)
		time.Sleep(10 * time.Millisecond)
		gate.Delay(120 * time.Millisecond)
		require.NoError(t, a.Close()) // the key stays for its TTL
		begin := time.Now()
		k, err := b.Acquire(t.Context(), "orders", 400*time.Millisecond, redlock.Wait(time.Minute))
		require.NoError(t, err)
		require.Less(t, time.Since(begin), 2*time.Second)
		require.NoError(t, k.Release(t.Context()))
	})
}

// attemptVia runs one round for "orders" on a route that the test chooses. It returns nil if the key was granted.
func attemptVia(ctx context.Context, l *redlock.Locker, via lease.Route) *lease.Failure {
	layers := seam.LayersOf(l)
	start := layers.Nodes.Now()
	by := layers.Nodes.Deadline(start, layers.Nodes.Timeout())
	var k lease.Lease
	k.Init(ctx, layers.Leases, lease.Terms{Keys: []string{"orders"}, Owner: "me", TTL: time.Minute}, nil, start)
	grants, failure := k.Acquire(ctx, via, &by)
	if failure == nil {
		failure = k.Begin(ctx, grants, start.Add(59*time.Second))
	}
	if failure != nil {
		k.Rollback(via)
	}
	return failure
}

func TestAttemptAsksTheOtherNodesUnlessTheGateRefuses(t *testing.T) {
	taken := func(f *world.Node) { f.Store("orders", "other", time.Minute) }
	for name, c := range map[string]struct {
		gate  func(*world.Node)
		way   lease.Way
		asked bool
	}{
		"granted":  {func(*world.Node) {}, lease.Tiebreak, true},
		"withheld": {(*world.Node).RestartEmpty, lease.Tiebreak, true},
		"silent":   {(*world.Node).Hang, lease.Tiebreak, true},
		"down":     {(*world.Node).Stop, lease.Tiebreak, true},
		"refused":  {taken, lease.Tiebreak, false},
		"woken":    {taken, lease.OnItsTurn, true},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				c.gate(w.Nodes[1])
				failure := attemptVia(t.Context(), l, lease.Route{Way: c.way, Gate: 1})
				require.Equal(t, c.asked, failure == nil)
				require.Equal(t, c.asked, len(w.Nodes[0].Commands("orders")) > 0)
			})
		})
	}
}

// The gate tells when the key expires.
func TestWokenAttemptIsLostOnlyAfterTheGatesAnswer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", time.Minute)
		w.Nodes[1].Delay(20 * time.Millisecond)
		failure := attemptVia(t.Context(), l, lease.Route{Way: lease.OnItsTurn, Gate: 1})
		require.Greater(t, failure.Gate.Left, 59*time.Second)
	})
}

func TestWhatGoesWrongAtTheGateCostsABackoffStep(t *testing.T) {
	const nodeTimeout = world.DefaultNodeTimeout
	for name, c := range map[string]struct {
		fault func(w *world.World, gate *world.Node)
		bound time.Duration
	}{
		"crashed":         {func(_ *world.World, gate *world.Node) { gate.Stop() }, backoffStep},
		"hung":            {func(_ *world.World, gate *world.Node) { gate.Hang() }, backoffStep + nodeTimeout},
		"mute":            {func(_ *world.World, gate *world.Node) { gate.Mute() }, backoffStep + nodeTimeout},
		"restarted empty": {func(_ *world.World, gate *world.Node) { gate.Stop(); gate.StartEmpty() }, backoffStep},
		"connections cut": {func(_ *world.World, gate *world.Node) { gate.Cut() }, backoffStep},
		"list lost":       {func(_ *world.World, gate *world.Node) { gate.Server().Del(listName("orders")) }, backoffStep},
		"list of a stranger": {func(_ *world.World, gate *world.Node) {
			gate.Server().Del(listName("orders"))
			require.NoError(t, gate.Server().Set(listName("orders"), "not a list"))
		}, backoffStep},
		"no right to publish": {func(_ *world.World, gate *world.Node) { gate.Fail(forbidding("PUBLISH")) }, backoffStep},
		"no right to lists":   {func(_ *world.World, gate *world.Node) { gate.Fail(forbidding("Z")) }, backoffStep},
		"no scripts": {func(w *world.World, _ *world.Node) {
			w.Each((*world.Node).FlushScripts)
		}, world.HandoverTime},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 5, func(t *testing.T, w *world.World) {
				holder, l := w.Open(), w.Open()
				gate := w.GateOf(l, "orders")
				k := w.Hold(holder, "orders", time.Minute)
				for range 5 { // again and again: the gate is another one then, or refuses still
					next := w.StartWaiting(l, "orders")
					time.Sleep(time.Second)
					c.fault(w, gate)
					time.Sleep(time.Millisecond)
					released := time.Now()
					require.NoError(t, k.Release(t.Context()))
					k = next.Granted(t)
					require.LessOrEqual(t, next.At.Sub(released), c.bound)
					gate.Resume()
					holder, l = l, holder
				}
			})
		})
	}
}

// A replica, or a server that loads its data, answers every command with an error.
func TestAGateThatRefusesEverythingCostsABackoffStepOnce(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		k := w.Hold(holder, "orders", time.Minute)
		w.GateOf(l, "orders").Fail(func(string) string { return "READONLY You can't write against a read only replica." })
		for i := range 8 {
			next := w.StartWaiting(l, "orders")
			time.Sleep(time.Second)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			k = next.Granted(t)
			if took := next.At.Sub(released); i > 1 { // by now both lockers know it
				require.LessOrEqual(t, took, world.HandoverTime)
			}
			holder, l = l, holder
		}
	})
}

func TestWhoWaitsAtANodeThatIsGoneLooksForAnotherGateAtOnce(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		w.Hold(w.Open(), "orders", time.Minute)
		l := w.Open()
		w.StartWaiting(l, "orders")
		for range 2 {
			gate := w.GateOf(l, "orders")
			gate.Stop()
			time.Sleep(5 * time.Millisecond)
			require.NotSame(t, gate, w.GateOf(l, "orders"))
			require.Equal(t, 1, w.GateOf(l, "orders").Waiters("orders"))
		}
	})
}

func TestTheVoteOfARestartedGateIsWithheld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		holder, l := w.Open(), w.Open()
		k := w.Hold(holder, "orders", 10*time.Second)
		next := w.StartWaiting(l, "orders")
		gate := world.GateIndex(l, "orders")
		w.Nodes[(gate+1)%3].Server().Del("orders") // as if it had been away: a lock on a bare quorum
		w.Nodes[gate].Stop()
		w.Nodes[gate].StartEmpty()
		next.Granted(t)
		require.True(t, next.At.After(k.Until()), "granted %v before the holder's end", k.Until().Sub(next.At))
	})
}

func TestLockersThatDisagreeAboutTheGateWaitABackoffStep(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		renamed := w.Endpoints()
		for i := range renamed {
			renamed[i].Addr = fmt.Sprintf("redis-%d.internal:6379", 10-i)
		}
		b := w.OpenAt(renamed)
		a := w.Open() // meanwhile b meets its nodes too
		key := ""
		for i := 0; key == "" || world.GateIndex(a, key) == world.GateIndex(b, key); i++ {
			key = fmt.Sprint("orders", i)
		}
		k := w.Hold(a, key, time.Minute)
		for range 10 {
			next := w.StartWaiting(b, key)
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			k = next.Granted(t)
			require.LessOrEqual(t, next.At.Sub(released), backoffStep)
			a, b = b, a
		}
	})
}

func TestAMinorityGateThatHangsHoldsUpTheLocalQueueForANodeTimeoutOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k, err := l.Acquire(t.Context(), "orders", time.Minute)
		require.NoError(t, err)
		w.GateOf(l, "orders").Hang()
		for _, most := range []time.Duration{world.DefaultNodeTimeout, 0, 0} {
			next := w.StartWaiting(l, "orders")
			released := time.Now()
			require.NoError(t, k.Release(t.Context()))
			require.Less(t, time.Since(released), world.HandoverTime, "the release itself does not wait for the gate")
			k = next.Granted(t)
			require.Less(t, next.At.Sub(released), most+world.HandoverTime)
		}
		require.NoError(t, k.Release(t.Context()))
	})
}

// Steady calls keep such a node from falling silent, so it stays up.
func TestANodeThatAnswersTooLateIsNoGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.GateOf(l, "orders").Delay(world.DefaultNodeTimeout + 10*time.Millisecond)
		var late atomic.Int32
		var callers sync.WaitGroup
		for range 4 {
			callers.Go(func() {
				for range 60 {
					begin := time.Now()
					assert.NoError(t, w.Hold(l, "orders", 2*time.Second, redlock.Permits(100)).Release(t.Context()))
					if time.Since(begin) > 100*time.Millisecond {
						late.Add(1)
					}
					time.Sleep(50 * time.Millisecond)
				}
			})
			time.Sleep(13 * time.Millisecond)
		}
		callers.Wait()
		require.Less(t, late.Load(), int32(60), "of 240 calls")
	})
}

func TestAnAttemptThroughASlowGateHasANodeTimeoutForTheOthersToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		w.Each(func(f *world.Node) { f.Delay(150 * time.Millisecond) }) // two of them are more than the node timeout
		time.Sleep(time.Second)
		w.Hold(a, "orders", 10*time.Second)
		next := w.StartWaiting(b, "orders")
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Server().Del("orders") }) // without a wake-up
		k := next.Granted(t)
		require.LessOrEqual(t, k.Validity(), 10*time.Second-300*time.Millisecond-902*time.Millisecond, "counted from before the gate was asked")
		require.Equal(t, 2, len(b.Stats().Nodes)-1)
	})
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

// A survey has shown a writer, so the gate stores nothing for the caller. Then the writer's token goes from one node.
func TestGateThatWasToldOfAHolderGivesNoVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, via := w.Open(), lease.Route{Way: lease.GateFirst, Gate: 1, KnownHeld: true}
		w.Nodes[2].Store("orders", "writer", time.Minute)
		require.NotNil(t, attemptVia(t.Context(), l, via), "a lock on one node of three")

		w.Each((*world.Node).Stop)
		require.False(t, attemptVia(t.Context(), l, via).Denied, "an outage is not a refusal")
	})
}

// One node grants, and the connections of three others break one after another. The reader must not spend the time for
// its second round on waiting for the gate's veto of a round that is lost.
func TestReaderRepeatsALostRoundThoughItsGateHangs(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		gate := world.GateIndex(l, "orders")
		w.Nodes[gate].Hang()
		for i := 1; i <= 3; i++ {
			f := w.Nodes[(gate+i)%5]
			f.Delay(10 * time.Millisecond)
			time.AfterFunc(time.Duration(i)*time.Millisecond, f.Cut)
		}
		w.Hold(l, "orders", time.Minute, shared)
	})
}

func TestAWaiterGetsAReleasedKeyWithin2sAlthoughItsGateHangsOrDies(t *testing.T) {
	for _, fault := range []func(*world.Node){(*world.Node).Hang, (*world.Node).Stop} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			held, l := w.Hold(w.Open(), "orders", time.Minute), w.Open()
			waiter := w.StartWaiting(l, "orders")
			fault(w.GateOf(l, "orders"))
			require.NoError(t, held.Release(t.Context()))
			time.Sleep(2 * time.Second)
			require.True(t, waiter.IsOver())
			waiter.Granted(t)
		})
	}
}
