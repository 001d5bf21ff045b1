package api

import (
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Cloud platforms freeze a function between requests. What its Locker knew about a node before says nothing after.

// frozenFor is long enough for nodes that restarted meanwhile to vote again.
const frozenFor = time.Hour

// freezeDuringOutage takes the nodes down, and freezes the process once l has noticed that. The clock moves on, and the
// timers do not.
func freezeDuringOutage(t *testing.T, l *redlock.Locker, machine *world.Machine, nodes []*world.Node) {
	t.Helper()
	for _, n := range nodes {
		n.Stop()
	}
	time.Sleep(5 * time.Second) // the dials are far apart by then
	synctest.Wait()
	_, err := l.TryAcquire(t.Context(), "before", time.Minute)
	require.ErrorIs(t, err, redlock.ErrNoQuorum)
	machine.SetSlept(frozenFor)
}

func TestFirstCallAfterAFreezeReachesNodesThatCameBackMeanwhile(t *testing.T) {
	for name, opts := range map[string][]redlock.AcquireOption{
		"plain": nil, "permit": {redlock.Permits(3)}, "reader": {redlock.Shared()},
	} {
		for _, down := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s, %d nodes", name, down), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					var machine world.Machine
					l := w.OpenWithClock(machine.Now)
					freezeDuringOutage(t, l, &machine, w.Nodes[:down])
					for _, n := range w.Nodes[:down] {
						n.StartEmpty()
						n.StartedAgo(frozenFor / 2)
					}
					w.Hold(l, "after", time.Minute, opts...)
				})
			})
		}
	}
}

func TestFirstCallAfterAFreezeCountsNoVoteOfNodesThatHaveJustRestarted(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.OpenWithClock(machine.Now)
		freezeDuringOutage(t, l, &machine, w.Nodes[:2])
		for _, n := range w.Nodes[:2] {
			n.StartEmpty()
		}
		_, err := l.TryAcquire(t.Context(), "after", time.Minute)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, "may have forgotten keys")
	})
}

func TestOnlyTheFirstCallAfterAFreezeWaitsForNodesThatAreStillDown(t *testing.T) {
	for name, hangs := range map[string]bool{"refusing": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				var machine world.Machine
				l := w.OpenWithClock(machine.Now)
				freezeDuringOutage(t, l, &machine, w.Nodes[:2])
				limit := world.HandoverTime
				if hangs {
					limit += world.DefaultNodeTimeout + 10*time.Millisecond // a freeze shows only at the next beat of the pulse
					for _, n := range w.Nodes[:2] {
						n.Start()
						n.Hang()
					}
				}
				for range 100 {
					begin := time.Now()
					_, err := l.TryAcquire(t.Context(), "after", time.Minute)
					require.ErrorIs(t, err, redlock.ErrNoQuorum)
					require.LessOrEqual(t, time.Since(begin), limit)
					limit = world.HandoverTime
					time.Sleep(300 * time.Millisecond)
				}
			})
		})
	}
}

func TestCallThatWaitsForADialAfterAFreezeEndsWithItsContextOrLocker(t *testing.T) {
	const after = world.DefaultNodeTimeout / 4
	for _, want := range []error{context.Canceled, redlock.ErrClosed} {
		t.Run(want.Error(), func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				var machine world.Machine
				l := w.OpenWithClock(machine.Now)
				freezeDuringOutage(t, l, &machine, w.Nodes[:2])
				for _, n := range w.Nodes[:2] {
					n.Start()
					n.Hang()
				}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				end := cancel
				if want == redlock.ErrClosed {
					end = func() { _ = l.Close() }
				}
				time.AfterFunc(after, end)
				begin := time.Now()
				_, err := l.TryAcquire(ctx, "after", time.Minute)
				require.ErrorIs(t, err, want)
				require.WithinRange(t, time.Now(), begin.Add(after), begin.Add(after+world.HandoverTime))

				w.Each((*world.Node).Resume)
				time.Sleep(5 * time.Second)
				w.Each(func(n *world.Node) { require.Empty(t, n.Value("after")) })
			})
		})
	}
}

func TestInspectAsksAgainIfItsConnectionBrokeDuringAFreeze(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l, node := w.OpenWithClock(machine.Now), w.Nodes[0]
		k := w.Hold(l, "orders", 2*frozenFor)
		node.Hang()
		time.AfterFunc(5*time.Millisecond, func() {
			machine.SetSlept(frozenFor)
			node.Cut()
			node.Resume()
		})
		state := inspected(w, l, "orders")
		require.NoError(t, state.Nodes[0].Err)
		require.Equal(t, k.Token(), state.Token)
	})
}

// The process stands still from 25 ms on, for longer than a discovery of the topology waits. Its timers are due when it runs again, before
// it has read the reply of the second primary.
func TestFreezeDuringADiscoveryBlamesNoPrimary(t *testing.T) {
	const stall = 600 * time.Millisecond
	world.Run(t, 2, func(t *testing.T, w *world.World) {
		var machine world.Machine
		time.AfterFunc(25*time.Millisecond, func() { machine.SetSlept(stall) })
		time.AfterFunc(36*time.Millisecond, func() { machine.SetSlept(0) }) // the pulse has lost that time for good
		w.Nodes[1].Hang()
		time.AfterFunc(stall, w.Nodes[1].Resume)
		l := openSharded(w, world.WithClocks(machine.Now, time.Now))
		w.Hold(l, wire.KeyIn(wire.Slots-1), time.Minute)
	})
}

func TestAReplyThatWakesAStoppedHolderDoesNotReviveItsLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.Open(world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) { f.Delay(50 * time.Millisecond) })
		renewed := world.Go(func() error { return k.Renew(t.Context(), 10*time.Second) })
		time.Sleep(40 * time.Millisecond)
		machine.SetSlept(5 * time.Second) // suspended past until; the reply comes before the timer
		require.ErrorIs(t, <-renewed, redlock.ErrLost)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Zero(t, k.Validity())
	})
}

func TestAStalledProcessSeesInTheTraceHowLateItsRenewalsAre(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var r recorder
		var l *redlock.Locker
		machine := &world.Machine{}
		l = w.Open(redlock.WithTrace(r.trace(&l)), world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		time.Sleep(time.Second)
		machine.SetSlept(2 * time.Second)
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Err())
		require.True(t, r.has("renewed orders true on 3 late 2s"), strings.Join(r.all(), "\n"))
	})
}

// stall makes the next 300 ms of the process pass as if it had been stopped in them: to its timers
// they are the last of half a second, and no time of the pulse.
func stall(s *world.Machine) {
	time.AfterFunc(25*time.Millisecond, func() { s.SetSlept(300 * time.Millisecond) })
	time.AfterFunc(36*time.Millisecond, func() { s.SetSlept(0) })
}

// The nodes answer after 350 ms, of which the process was stopped for 300.
func TestNoCallBlamesTheNodesForTheSilenceOfItsOwnProcess(t *testing.T) {
	calls := map[string]func(ctx context.Context, l *redlock.Locker, k *redlock.Lock, ttl time.Duration) error{
		"check": func(ctx context.Context, l *redlock.Locker, _ *redlock.Lock, _ time.Duration) error {
			r, err := l.Check(ctx)
			if err != nil {
				return err
			}
			for _, n := range r.Nodes {
				if n.Err != nil {
					return n.Err
				}
			}
			return nil
		},
	}
	for name, call := range lockCalls {
		calls[name] = call
	}
	calls["renew"] = func(ctx context.Context, _ *redlock.Locker, k *redlock.Lock, ttl time.Duration) error {
		return renewOnce(ctx, k, ttl) // a second try would succeed without a stall too
	}
	for name, call := range calls {
		for _, stalls := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", stalls ", stalls), func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					machine := &world.Machine{}
					l := w.OpenWithClock(machine.Now)
					time.Sleep(3 * time.Millisecond)
					k := w.Hold(l, "orders", time.Minute)
					time.Sleep(5 * time.Second)
					w.Each(func(f *world.Node) { f.Delay(350 * time.Millisecond) })
					if stalls {
						stall(machine)
					}
					time.AfterFunc(400*time.Millisecond, func() {
						w.Each(func(f *world.Node) { f.Delay(time.Millisecond) })
					})
					err := call(t.Context(), l, k, time.Minute)
					if stalls {
						require.NoError(t, err)
						for _, n := range l.Stats().Nodes {
							require.True(t, n.Up)
						}
					} else {
						require.ErrorContains(t, err, noAnswer)
					}
				})
			})
		}
	}
}

func TestAnOverdueWorkerFailsFurtherCallsAtOnce(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.OpenDefault()
		w.Nodes[0].Hang()
		_, err := l.TryAcquire(t.Context(), "a", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		begin := time.Now()
		_, err = l.TryAcquire(t.Context(), "b", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		require.ErrorContains(t, err, noAnswer)
		require.Zero(t, time.Since(begin))
	})
}

func TestAfterTheMachineHasSleptTheFirstCallSucceeds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(4 * time.Second)
		w.Each((*world.Node).Deafen)
		machine.SetSlept(time.Hour)
		w.Hold(l, "orders", 20*time.Second)
	})
}

// The network is back a second after the machine.
func TestNodesAreFoundAgainSoonAfterTheMachineHasSlept(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now)
		time.Sleep(3 * time.Second)
		machine.SetSlept(time.Hour)
		w.Each(func(f *world.Node) { f.Refuse(syscall.ENETUNREACH) })
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Refuse(nil) })
		time.Sleep(2 * time.Second) // the longest delay between two probes
		w.Hold(l, "orders", 20*time.Second)
	})
}

// A call reads the clock, is stopped for 300 ms, and only then looks at its nodes.
func TestAnInstantFromBeforeAStallBlamesNoNode(t *testing.T) {
	for _, age := range []time.Duration{5 * time.Millisecond, 500 * time.Millisecond} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			machine := &world.Machine{}
			l := w.OpenWithClock(machine.Now)
			time.Sleep(age)
			k, begin := w.Hold(l, "orders", time.Minute), machine.Now()
			machine.SetSlept(300 * time.Millisecond)
			time.Sleep(20 * time.Millisecond)
			for _, n := range seam.LayersOf(l).Nodes.All() {
				require.True(t, n.Answers(begin))
				require.Less(t, n.Pulse.Now()-n.Pulse.At(begin), 25*time.Millisecond)
			}
			require.NoError(t, k.Release(t.Context()))
		})
	}
}

func TestASuspendedMachineFindsItsLocksLost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.Open(world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second)
		machine.SetSlept(9 * time.Second)
		require.InDelta(t, 0.1, k.Validity().Seconds(), 0.01)
		require.NoError(t, k.Err())
		machine.SetSlept(11 * time.Second)
		require.Zero(t, k.Validity())
		sent := len(w.Nodes[0].Commands("orders"))
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrLost)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		<-k.Done()
		require.Len(t, w.Nodes[0].Commands("orders"), sent)
	})
}

func TestASuspensionDuringAShorterRenewalIsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		k := w.Hold(w.OpenWithClock(machine.Now), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each((*world.Node).Mute)
		renewed := make(chan error)
		go func() { renewed <- k.Renew(t.Context(), time.Second) }()
		time.Sleep(time.Millisecond)
		synctest.Wait()
		machine.SetSlept(2 * time.Second) // the nodes have dropped the key by now
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.ErrorIs(t, <-renewed, redlock.ErrLost)
	})
}

// The nodes greet after 5.5 s, of which the process was stopped for one.
func TestTheFirstContactBlamesNoNodeForTheSilenceOfItsOwnProcess(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		for _, f := range w.Nodes {
			f.Answer(func(_ *server.Peer, command string) bool {
				if command == "PING" {
					time.Sleep(5500 * time.Millisecond)
				}
				return false
			})
		}
		machine := &world.Machine{}
		l := w.OpenWithClock(machine.Now, redlock.WithNodeTimeout(time.Second))
		time.AfterFunc(3005*time.Millisecond, func() { machine.SetSlept(time.Second) })
		time.AfterFunc(3016*time.Millisecond, func() { machine.SetSlept(0) })
		w.Hold(l, "orders", time.Minute)
	})
}

// openFunction returns a Locker, and a function that freezes its process for d. The pulse is beating at every freeze, as it
// is just after a call, so it leaves that time out.
func openFunction(w *world.World) (l *redlock.Locker, freeze func(d time.Duration)) {
	var machine world.Machine
	var slept time.Duration
	l = w.Open(world.WithClocks(machine.Now, time.Now))
	holdPulse(w, l)
	return l, func(d time.Duration) {
		synctest.Wait()
		slept += d
		machine.SetSlept(slept)
	}
}

func holdPulse(w *world.World, l *redlock.Locker) {
	p := seam.LayersOf(l).Nodes.Pulse
	p.Hold()
	w.T.Cleanup(p.LetGo)
}

func TestAFunctionWhoseConnectionIsClosedInEachFreezeGetsEveryLock(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, freeze := openFunction(w)
		for range 12 {
			require.NoError(t, w.Hold(l, "sync", time.Minute).Release(t.Context()))
			freeze(time.Minute)
			w.Nodes[0].Cut()
		}
	})
}

func TestAFunctionReplacesAConnectionThatHasDiedSilentlyAfterASlowReply(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, freeze := openFunction(w)
		w.Nodes[0].Delay(world.DefaultNodeTimeout / 2) // the Locker dials beside its connection, in vain
		w.Hold(l, "slow", time.Minute)
		w.Nodes[0].Delay(0)
		time.Sleep(world.DefaultNodeTimeout)
		freeze(time.Minute)
		w.Nodes[0].Deafen()
		w.Hold(l, "sync", time.Minute)
	})
}

func TestAFunctionWithShortFreezesFindsANodeThatIsBack(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, freeze := openFunction(w)
		w.Nodes[0].Refuse(syscall.ECONNREFUSED)
		time.Sleep(5 * time.Second) // the dials are far apart by then
		for dials := w.Nodes[0].Dials(); w.Nodes[0].Dials() == dials; {
			time.Sleep(time.Millisecond)
		}
		w.Nodes[0].Refuse(nil)
		freeze(time.Second)
		// This wakes the worker in place of its timer, which does not follow the machine's clock.
		seam.LayersOf(l).Nodes.Node(0).Owe(node.Debt{Key: "nothing", Token: "nobody"})
		time.Sleep(20 * time.Millisecond)
		w.Hold(l, "sync", time.Minute)
	})
}

// The first dial takes 1.1 s, of which the process was stopped for 300 ms. No call is waiting.
func TestAnIdleLockerBlamesNoNodeForAStopDuringItsDial(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		var machine world.Machine
		w.Nodes[0].Hang()
		time.AfterFunc(1100*time.Millisecond, w.Nodes[0].Resume)
		stall(&machine)
		l := w.OpenWithClock(machine.Now)
		time.Sleep(1050 * time.Millisecond)
		require.NoError(t, l.Stats().Nodes[0].Err)
	})
}

// throttle stops the process for a second after each period, until the test ends.
func throttle(t *testing.T, machine *world.Machine, period time.Duration) {
	go func() {
		for slept := time.Second; clock.Sleep(t.Context(), period); slept += time.Second {
			machine.SetSlept(slept)
		}
	}()
}

func TestAThrottledWaiterGetsPastADeadTokenAtTheGate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l := w.Open(world.WithClocks(machine.Now, time.Now))
		gate := w.GateOf(l, "orders")
		w.Hold(w.Open(), "orders", 24*time.Hour)
		next := w.StartAcquire(t.Context(), l, "orders", time.Hour, redlock.WaitForever())
		throttle(t, &machine, 47*time.Millisecond)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) {
			if f != gate {
				f.Server().Del("orders")
			}
		})
		time.Sleep(10 * time.Second)
		require.True(t, next.IsOver())
		require.NoError(t, next.Err)
	})
}

func TestAThrottledResumeGivesItsRivalsAWholeNodeTimeout(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		l, token := w.Open(world.WithClocks(machine.Now, time.Now)), w.Hold(w.Open(), "orders", time.Hour).Token()
		time.Sleep(time.Second)
		for _, f := range w.Nodes[1:] {
			f.Store("orders", wire.NewToken("rival"), time.Hour)
		}
		throttle(t, &machine, 23*time.Millisecond)
		begin := time.Now()
		_, err := l.Resume(t.Context(), "orders", token, time.Hour)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Greater(t, time.Since(begin), world.DefaultNodeTimeout*2/3, "each stop may count for one beat")
	})
}

// The process stops while the call is queued, so no connection holds the pulse.
func TestThePulseBeatsThroughoutEachCall(t *testing.T) {
	for name, call := range lockCalls {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 1, func(t *testing.T, w *world.World) {
				var machine world.Machine
				l := w.Open(world.WithClocks(machine.Now, time.Now))
				k := w.Hold(l, "orders", time.Hour)
				time.Sleep(time.Second)
				worker := make(chan struct{})
				time.AfterFunc(100*time.Millisecond, func() { close(worker) })
				require.NoError(t, seam.LayersOf(l).Nodes.Node(0).Submit(&node.Call{Owner: blockingOwner(worker)}, machine.Now()))
				synctest.Wait()
				time.AfterFunc(50*time.Millisecond, func() { machine.SetSlept(time.Second) })
				require.NoError(t, call(t.Context(), l, k, time.Hour))
			})
		})
	}
}

// blockingOwner keeps the worker of a node from sending anything, until it is closed.
type blockingOwner chan struct{}

func (b blockingOwner) Take(*node.Call) (wire.Command, bool) {
	<-b
	return wire.Command{}, false
}

func (blockingOwner) Answer(*node.Call, node.Answer) {}
