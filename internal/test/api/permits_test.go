package api

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/world"
	"github.com/redlock-go/redlock/internal/wire"
)

// holdPermits takes all n permits of "exports", and returns them by number.
func holdPermits(w *world.World, l *redlock.Locker, n int, opts ...redlock.AcquireOption) []*redlock.Lock {
	w.T.Helper()
	locks := make([]*redlock.Lock, n)
	for range n {
		k := w.Hold(l, "exports", time.Minute, append(opts, redlock.Permits(n))...)
		require.Nil(w.T, locks[k.Permit()])
		locks[k.Permit()] = k
	}
	time.Sleep(world.HandoverTime)
	return locks
}

func TestEachPermitHasOneHolder(t *testing.T) {
	for nodes := 1; nodes <= 5; nodes++ {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			l := w.Open(redlock.WithKeyPrefix("app:"), redlock.WithFencing())
			locks := holdPermits(w, l, 3)
			for n := 1; n <= 3; n++ {
				_, err := l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(n))
				require.ErrorIs(t, err, redlock.ErrHeld)
				require.ErrorContains(t, err, `acquire "exports": `)
			}
			states, err := l.InspectPermits(t.Context(), "exports", 4)
			require.NoError(t, err)
			require.False(t, states[3].Held)
			for i, name := range []string{"app:exports", "{app:exports}:redlock-permit-1", "{app:exports}:redlock-permit-2"} {
				k := locks[i]
				require.Equal(t, nodes, w.Count(name, k.Token()))
				require.Equal(t, []any{"exports", k.Token(), k.Fence()}, []any{k.Key(), states[i].Token, states[i].Fence})
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				require.NoError(t, k.Release(t.Context()))
				next := w.Hold(l, "exports", time.Minute, redlock.Permits(3))
				require.Equal(t, i, next.Permit())
				require.Greater(t, next.Fence(), k.Fence())
			}
			require.Equal(t, 3, w.Hold(l, "exports", time.Minute, redlock.Permits(4)).Permit(),
				"the largest n is the limit")
		})
	}
}

func TestPermitsTakeTwoRoundTrips(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		const trip = 10 * time.Millisecond
		a, b := w.Open(), w.Open(world.Patient)
		for _, f := range w.Nodes {
			f.Delay(trip)
		}
		ask := func(l *redlock.Locker) (calls []*world.Acquiring) {
			for range 5 {
				calls = append(calls, w.StartAcquire(t.Context(), l, "exports", time.Minute, redlock.Permits(5),
					redlock.Wait(0)))
			}
			time.Sleep(time.Second)
			return calls
		}
		begin := time.Now()
		holders, waiters := ask(a), ask(b)
		released := time.Now()
		for _, h := range holders {
			k := h.Granted(t)
			require.Less(t, h.At.Sub(begin), 2*trip+trip/2)
			go func() { _ = k.Release(t.Context()) }()
		}
		for _, next := range waiters {
			next.Granted(t)
			require.Less(t, next.At.Sub(released), 2*trip+trip/2, "the release itself takes one")
		}
	})
}

func TestReleaseWakesTheFirstWaiterThatCanUseThePermit(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		locks := holdPermits(w, l, 3)
		var waiters []*world.Acquiring
		for _, n := range []int{1, 2, 3, 3, 3} {
			waiters = append(waiters, w.StartWaiting(w.Open(world.Patient), "exports", redlock.Permits(n)))
		}
		for _, step := range []struct{ permit, waiter int }{{2, 2}, {1, 1}, {1, 3}, {2, 4}, {0, 0}} {
			require.Positive(t, w.GateOf(l, "exports").Server().TTL(listName("exports")))
			require.NoError(t, locks[step.permit].Release(t.Context()))
			time.Sleep(world.HandoverTime)
			require.True(t, waiters[step.waiter].IsOver(), "%+v", step)
			locks[step.permit] = waiters[step.waiter].Granted(t)
			require.Equal(t, step.permit, locks[step.permit].Permit())
		}
	})
}

func TestWaiterThatCannotUseItsPermitWakesTheNext(t *testing.T) {
	const trip = 10 * time.Millisecond
	for name, keys := range map[string][]string{"gives up in its round": {"exports"}, "needs another key": {"exports", "x"}} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l, first := w.Open(), w.Open(world.Patient)
				locks := holdPermits(w, l, 2)
				w.Hold(l, "x", time.Minute/2, redlock.Permits(2))
				w.Hold(l, "x", time.Minute/2, redlock.Permits(2))
				ctx, giveUp := context.WithCancel(t.Context())
				defer giveUp()
				go func() { _, _ = first.AcquireAll(ctx, keys, time.Minute, redlock.Permits(2), redlock.WaitForever()) }()
				time.Sleep(trip)
				second := w.StartWaiting(w.Open(world.Patient), "exports", redlock.Permits(2))
				for _, f := range w.Nodes {
					f.Delay(trip)
				}
				if len(keys) == 1 {
					time.AfterFunc(trip+trip/2, giveUp)
				}
				require.NoError(t, locks[1].Release(t.Context()))
				time.Sleep(10 * trip)
				require.True(t, second.IsOver())
			})
		})
	}
}

func TestFreePermitIsGrantedWhateverTheGateDoes(t *testing.T) {
	for name, spoil := range map[string]func(gate *world.Node){
		"hangs":    func(gate *world.Node) { gate.Hang() },
		"is down":  func(gate *world.Node) { gate.Stop() },
		"restarts": func(gate *world.Node) { gate.Stop(); gate.StartEmpty(); time.Sleep(time.Second) },
		"forgets":  func(gate *world.Node) { gate.Server().FlushAll() },
		"has only a dead token": func(gate *world.Node) {
			gate.Server().FlushAll()
			_ = gate.Server().Set(wire.PermitName("exports", 3), newToken("dead"))
		},
		"keeps a dead token": func(gate *world.Node) {
			_ = gate.Server().Set(wire.PermitName("exports", 3), newToken("dead"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 5, func(t *testing.T, w *world.World) {
				l, other := w.Open(), w.Open()
				require.NoError(t, holdPermits(w, l, 5)[3].Release(t.Context()))
				time.Sleep(world.HandoverTime)
				spoil(w.GateOf(l, "exports"))
				k := w.Hold(other, "exports", time.Minute, redlock.Permits(5))
				require.Equal(t, 3, k.Permit())
				_, err := other.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(5))
				require.ErrorIs(t, err, redlock.ErrHeld)

				next := w.StartWaiting(l, "exports", redlock.Permits(5))
				time.Sleep(time.Second)
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(askAllPeriod + backoffStep)
				require.True(t, next.IsOver())
				require.Equal(t, 3, next.Granted(t).Permit())
				w.RequireNoWaiters("exports")
			})
		})
	}
}

func TestGateThatForgotTheHoldersChoosesAgainInTheSameAttempt(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, k := w.Open(), holdPermits(w, w.Open(), 5)[3]
		w.GateOf(l, "exports").Server().FlushAll()
		const times = 6 // its first choice may be right by chance
		for range times {
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(world.HandoverTime)
			k = w.Hold(l, "exports", time.Minute, redlock.Permits(5))
		}
		require.EqualValues(t, times, l.Stats().Attempts)
	})
}

func TestGateWithoutAVoteKeepsWaitersForPermitsInOrder(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.GateOf(w.Open(), "exports").RestartEmpty()
		k := holdPermits(w, w.Open(), 2)[1]
		var waiters []*world.Acquiring
		for range 4 {
			waiters = append(waiters, w.StartWaiting(w.Open(world.Patient), "exports", redlock.Permits(2)))
		}
		for i, next := range waiters {
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(world.HandoverTime)
			require.True(t, next.IsOver(), "waiter %d", i)
			k = next.Granted(t)
		}
	})
}

func TestSilentGatesKeepNoPermit(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Each((*world.Node).Hang)
			_, err := l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(9))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			w.Each((*world.Node).Resume)
			time.Sleep(5 * time.Second)
			for i := range 9 {
				w.RequireNoKey(wire.PermitName("exports", i))
			}
		})
	}
}

func TestCallersThatAskAtOnceGetAllPermits(t *testing.T) {
	for down := range 3 {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			for _, f := range w.Nodes[:down] {
				f.Stop()
			}
			lockers := []*redlock.Locker{w.Open(), w.Open(), w.Open(), w.Open()}
			got := make(chan int, 20)
			var callers sync.WaitGroup
			for i := range cap(got) {
				callers.Go(func() {
					if k, err := lockers[i%4].TryAcquire(t.Context(), "exports", time.Minute,
						redlock.Permits(5)); err == nil {
						got <- k.Permit()
					}
				})
			}
			callers.Wait()
			require.Len(t, got, 5)
			require.ElementsMatch(t, []int{0, 1, 2, 3, 4}, []int{<-got, <-got, <-got, <-got, <-got})
		})
	}
}

func TestPermitsAreResumedRestoredAndKeptForMinHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, heir := w.Open(), w.Open()
		locks := holdPermits(w, l, 3, redlock.MinHold(30*time.Second))
		k, err := heir.Resume(t.Context(), "exports", locks[2].Token(), time.Minute, redlock.Permits(3))
		require.NoError(t, err)
		require.Equal(t, 2, k.Permit())
		_, err = heir.Resume(t.Context(), "exports", locks[2].Token(), time.Minute, redlock.Permits(3))
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorIs(t, locks[2].Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.NoError(t, locks[1].Release(t.Context()))

		w.Each((*world.Node).Stop)
		_, err = heir.Resume(t.Context(), "exports", k.Token(), time.Minute, redlock.Permits(3))
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		w.Each((*world.Node).StartEmpty)
		_, err = w.Open(guardBrief).TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(3))
		require.ErrorIs(t, err, redlock.ErrHeld)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(30 * time.Second)
		require.Equal(t, 1, w.Hold(w.Open(guardBrief), "exports", time.Minute, redlock.Permits(3)).Permit())
	})
}

func TestSeveralKeysHaveTheSamePermit(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithFencing())
		w.Hold(l, "a", time.Minute)
		locks := holdPermits(w, l, 2)
		require.NoError(t, locks[0].Release(t.Context()))
		time.AfterFunc(100*time.Millisecond, func() { _ = locks[1].Release(t.Context()) })
		k, err := l.AcquireAll(t.Context(), []string{"exports", "a"}, time.Minute, redlock.Permits(2),
			redlock.Wait(time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"exports", "a"}, k.Keys())
		time.Sleep(world.HandoverTime)
		for _, key := range k.Keys() {
			require.Equal(t, 3, w.Count(wire.PermitName(key, k.Permit()), k.Token()))
		}
	})
}

func TestWokenWaiterKeepsItsPermitOrPassesItOn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l, slow := w.Open(), w.Open(world.Patient)
		freeze(slow)
		locks := holdPermits(w, l, 2)
		ctx, giveUp := context.WithCancel(t.Context())
		w.StartAcquire(ctx, slow, "exports", time.Minute, redlock.Permits(2), redlock.Wait(0))
		time.Sleep(10 * time.Millisecond)
		second := w.StartWaiting(w.Open(world.Patient), "exports", redlock.Permits(2))
		require.NoError(t, locks[1].Release(t.Context()))
		_, err := l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(2))
		require.ErrorIs(t, err, redlock.ErrHeld, "a newcomer does not overtake")
		giveUp() // it has not heard which permit it could pass on
		time.Sleep(wire.ReservationTTL + 2*world.HandoverTime + 2*time.Millisecond)
		require.True(t, second.IsOver())

		w.StartWaiting(slow, "exports", redlock.Permits(2))
		require.NoError(t, second.Granted(t).Release(t.Context()))
		time.Sleep(260 * time.Millisecond)
		w.Hold(l, "exports", time.Minute, redlock.Permits(2))
	})
}

func TestPermitCountsOutOfRangeAndPermitNamesAsKeysAreRefused(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := w.Open()
		for _, n := range []int{-1, 0, 1025} {
			_, err := l.Acquire(t.Context(), "x", time.Minute, redlock.Permits(n))
			require.ErrorContains(t, err, "is outside 1 … 1,024")
		}
		w.Hold(l, "x", time.Minute, redlock.Permits(1024))
		_, err := l.TryAcquire(t.Context(), "{x}:redlock-permit-1", time.Minute)
		require.ErrorContains(t, err, "keeps names")
	})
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

// After its gate has failed, a caller surveys a sample. That may be held, or be taken by others before its next round, and the
// next gate may have missed the holders.
func TestTheLastPermitsAreFoundBesideAGateThatHangs(t *testing.T) {
	const n = 60
	for _, held := range []int{n - 1, n - 8, 0} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			gate, trip := w.GateOf(l, "exports"), 10*time.Millisecond
			for _, name := range wire.PermitNames("exports", n)[:held] {
				w.Each(func(f *world.Node) { f.Store(name, "another holder", time.Hour) })
			}
			if held == n-8 {
				next := seam.LayersOf(l).Nodes.GateAmong("exports", func(n *nodeset.Node) bool { return n.Name != gate.Addr })
				w.Nodes[next].Server().FlushAll()
				trip = 100 * time.Millisecond
			}
			w.Each(func(f *world.Node) { f.Delay(trip) })
			gate.Hang()
			var calls []chan error
			for range n - held {
				calls = append(calls, world.Go(func() error { return errorOf(l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(n))) }))
			}
			for _, err := range calls {
				require.NoError(t, <-err)
			}
		})
	}
}

func TestAPollerFindsTheLastPermitWithItsFirstAttemptAfterAnOutage(t *testing.T) {
	const n = 200
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		node, names := w.Nodes[0], wire.PermitNames("exports", n)
		for _, name := range names {
			node.Store(name, newToken("other"), time.Hour)
		}
		steady := redlock.WithBackoff(100*time.Millisecond, 100*time.Millisecond)
		first := w.StartWaiting(w.Open(steady), "exports", redlock.Permits(n))
		w.StartWaiting(w.Open(world.Patient), "exports", redlock.Permits(n))
		time.Sleep(500 * time.Millisecond)
		node.Fail(func(string) string { return "BUSY Redis is busy running a script." })
		time.Sleep(300 * time.Millisecond)
		node.Server().Del(names[7])
		node.Fail(nil)
		time.Sleep(100*time.Millisecond + world.HandoverTime)
		require.True(t, first.IsOver())
	})
}

func TestAnOutageIsNotTakenForAHolder(t *testing.T) {
	for _, nodes := range []int{2, 3, 4} {
		for _, permits := range []int{3, 40} {
			world.Run(t, nodes, func(t *testing.T, w *world.World) {
				l := w.Open()
				gate := world.GateIndex(l, "exports")
				for i := range (nodes + 1) / 2 {
					w.Nodes[(gate+i)%nodes].Hang()
				}
				_, err := l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(permits))
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, w.Nodes[gate].Addr)
				require.NotContains(t, err.Error(), "another token")
			})
		}
	}
	for _, fault := range []func(*world.Node){(*world.Node).Stop, (*world.Node).Hang} {
		for _, opts := range readerAndWriter {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				gate := world.GateIndex(l, "exports")
				w.Nodes[gate].Store("exports", newToken("dead"), time.Hour)
				fault(w.Nodes[(gate+1)%3])
				fault(w.Nodes[(gate+2)%3])
				require.ErrorIs(t, errorOf(l.TryAcquire(t.Context(), "exports", time.Minute, opts...)), redlock.ErrNoQuorum)
				require.ErrorIs(t, errorOf(l.Acquire(t.Context(), "exports", time.Minute, opts...)), redlock.ErrNoQuorum)
			})
		}
	}
}

func TestAHolderIsReportedWhileRestartedNodesHaveNoVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(w.Open(), "exports", time.Minute)
		for i := range 2 {
			w.Nodes[(world.GateIndex(l, "exports")+1+i)%3].Restart()
			time.Sleep(5 * time.Second)
		}
		require.ErrorIs(t, errorOf(l.Acquire(t.Context(), "exports", time.Minute)), redlock.ErrHeld)
		require.ErrorIs(t, errorOf(l.TryAcquire(t.Context(), "exports", time.Minute, shared)), redlock.ErrHeld)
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

// Such a node answers the survey, by which all permits are free.
func TestNodeThatRefusesWritesIsAskedForAPermitAtMostOnce(t *testing.T) {
	for nodes := 1; nodes <= 3; nodes++ {
		world.Run(t, nodes, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Each(func(f *world.Node) { refuse(f, "SET", "OOM command not allowed when used memory > 'maxmemory'.") })
			_, err := l.TryAcquire(t.Context(), "exports", time.Minute, redlock.Permits(2))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, "OOM")
			w.Each(func(f *world.Node) { require.LessOrEqual(t, len(f.Commands("SET ")), 1) })
		})
	}
}

// The gate is full, and so is each other node in turn, so once it is the next gate. Full nodes still answer the survey.
func TestFreePermitIsGrantedWhileTwoOfFiveNodesAreFull(t *testing.T) {
	for fromGate := 1; fromGate < 5; fromGate++ {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open()
			gate := world.GateIndex(l, "exports")
			for _, f := range []*world.Node{w.Nodes[gate], w.Nodes[(gate+fromGate)%5]} {
				refuse(f, "SET", "OOM command not allowed when used memory > 'maxmemory'.")
			}
			k := w.Hold(l, "exports", time.Minute, redlock.Permits(2))
			require.Equal(t, 3, k.Nodes())
		})
	}
}
