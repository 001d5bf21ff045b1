package redlock

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

// holdPermits takes all n permits of "exports", and returns them by number.
func (w *world) holdPermits(l *Locker, n int, opts ...AcquireOption) []*Lock {
	w.t.Helper()
	locks := make([]*Lock, n)
	for range n {
		k := w.hold(l, "exports", time.Minute, append(opts, Permits(n))...)
		require.Nil(w.t, locks[k.Permit()])
		locks[k.Permit()] = k
	}
	time.Sleep(handoverTime)
	return locks
}

func TestEachPermitHasOneHolder(t *testing.T) {
	for nodes := 1; nodes <= 5; nodes++ {
		inWorld(t, nodes, func(t *testing.T, w *world) {
			l := w.open(WithKeyPrefix("app:"), WithFencing())
			locks := w.holdPermits(l, 3)
			for n := 1; n <= 3; n++ {
				_, err := l.TryAcquire(t.Context(), "exports", time.Minute, Permits(n))
				require.ErrorIs(t, err, ErrHeld)
				require.ErrorContains(t, err, `acquire "exports": `)
			}
			states, err := l.InspectPermits(t.Context(), "exports", 4)
			require.NoError(t, err)
			require.False(t, states[3].Held)
			for i, name := range []string{"app:exports", "{app:exports}:redlock-permit-1", "{app:exports}:redlock-permit-2"} {
				k := locks[i]
				require.Equal(t, nodes, w.count(name, k.Token()))
				require.Equal(t, []any{"exports", k.Token(), k.Fence()}, []any{k.Key(), states[i].Token, states[i].Fence})
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				require.NoError(t, k.Release(t.Context()))
				next := w.hold(l, "exports", time.Minute, Permits(3))
				require.Equal(t, i, next.Permit())
				require.Greater(t, next.Fence(), k.Fence())
			}
			require.Equal(t, 3, w.hold(l, "exports", time.Minute, Permits(4)).Permit(), "the largest n is the limit")
		})
	}
}

func TestPermitsTakeTwoRoundTrips(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		const trip = 10 * time.Millisecond
		a, b := w.open(), w.open(patient)
		for _, f := range w.nodes {
			f.Delay(trip)
		}
		ask := func(l *Locker) (calls []*acquiring) {
			for range 5 {
				calls = append(calls, w.acquires(t.Context(), l, "exports", time.Minute, Permits(5), Wait(0)))
			}
			time.Sleep(time.Second)
			return calls
		}
		begin := time.Now()
		holders, waiters := ask(a), ask(b)
		released := time.Now()
		for _, h := range holders {
			k := h.granted(t)
			require.Less(t, h.at.Sub(begin), 2*trip+trip/2)
			go func() { _ = k.Release(t.Context()) }()
		}
		for _, next := range waiters {
			next.granted(t)
			require.Less(t, next.at.Sub(released), 3*trip+trip/2, "the release itself takes one")
		}
	})
}

func TestReleaseWakesTheFirstWaiterThatCanUseThePermit(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		locks := w.holdPermits(l, 3)
		var waiters []*acquiring
		for _, n := range []int{1, 2, 3, 3, 3} {
			waiters = append(waiters, w.waits(w.open(patient), "exports", Permits(n)))
		}
		for _, step := range []struct{ permit, waiter int }{{2, 2}, {1, 1}, {1, 3}, {2, 4}, {0, 0}} {
			require.Positive(t, w.gateOf(l, "exports").Server().TTL(listName("exports")))
			require.NoError(t, locks[step.permit].Release(t.Context()))
			time.Sleep(handoverTime)
			require.True(t, waiters[step.waiter].over(), "%+v", step)
			locks[step.permit] = waiters[step.waiter].granted(t)
			require.Equal(t, step.permit, locks[step.permit].Permit())
		}
	})
}

func TestWokenWaiterKeepsItsPermitOrPassesItOn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, slow := w.open(), w.open(patient)
		for _, s := range slow.listeners {
			s.Wake = func(string) {}
		}
		locks := w.holdPermits(l, 2)
		ctx, giveUp := context.WithCancel(t.Context())
		w.acquires(ctx, slow, "exports", time.Minute, Permits(2), Wait(0))
		time.Sleep(10 * time.Millisecond)
		second := w.waits(w.open(patient), "exports", Permits(2))
		require.NoError(t, locks[1].Release(t.Context()))
		_, err := l.TryAcquire(t.Context(), "exports", time.Minute, Permits(2))
		require.ErrorIs(t, err, ErrHeld, "a newcomer does not overtake")
		giveUp()
		time.Sleep(handoverTime)
		require.True(t, second.over())

		w.waits(slow, "exports", Permits(2))
		require.NoError(t, second.granted(t).Release(t.Context()))
		time.Sleep(260 * time.Millisecond)
		w.hold(l, "exports", time.Minute, Permits(2))
	})
}

func TestWaiterThatCannotUseItsPermitWakesTheNext(t *testing.T) {
	const trip = 10 * time.Millisecond
	for name, keys := range map[string][]string{"gives up in its round": {"exports"}, "needs another key": {"exports", "x"}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l, first := w.open(), w.open(patient)
				locks := w.holdPermits(l, 2)
				w.hold(l, "x", time.Minute/2, Permits(2))
				w.hold(l, "x", time.Minute/2, Permits(2))
				ctx, giveUp := context.WithCancel(t.Context())
				defer giveUp()
				go func() { _, _ = first.AcquireAll(ctx, keys, time.Minute, Permits(2), WaitForever()) }()
				time.Sleep(trip)
				second := w.waits(w.open(patient), "exports", Permits(2))
				for _, f := range w.nodes {
					f.Delay(trip)
				}
				if len(keys) == 1 {
					time.AfterFunc(2*trip+trip/2, giveUp)
				}
				require.NoError(t, locks[1].Release(t.Context()))
				time.Sleep(10 * trip)
				require.True(t, second.over())
			})
		})
	}
}

func TestFreePermitIsGrantedWhateverTheGateDoes(t *testing.T) {
	for name, spoil := range map[string]func(gate *fakeNode){
		"hangs":    func(gate *fakeNode) { gate.Hang() },
		"is down":  func(gate *fakeNode) { gate.Stop() },
		"restarts": func(gate *fakeNode) { gate.Stop(); gate.StartEmpty(); time.Sleep(time.Second) },
		"forgets":  func(gate *fakeNode) { gate.Server().FlushAll() },
		"has only a dead token": func(gate *fakeNode) {
			gate.Server().FlushAll()
			_ = gate.Server().Set(wire.PermitName("exports", 3), newToken("dead"))
		},
		"keeps a dead token": func(gate *fakeNode) {
			_ = gate.Server().Set(wire.PermitName("exports", 3), newToken("dead"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 5, func(t *testing.T, w *world) {
				l, other := w.open(), w.open()
				require.NoError(t, w.holdPermits(l, 5)[3].Release(t.Context()))
				time.Sleep(handoverTime)
				spoil(w.gateOf(l, "exports"))
				k := w.hold(other, "exports", time.Minute, Permits(5))
				require.Equal(t, 3, k.Permit())
				_, err := other.TryAcquire(t.Context(), "exports", time.Minute, Permits(5))
				require.ErrorIs(t, err, ErrHeld)

				next := w.waits(l, "exports", Permits(5))
				time.Sleep(time.Second)
				require.NoError(t, k.Release(t.Context()))
				time.Sleep(askAllPeriod + backoffStep)
				require.True(t, next.over())
				require.Equal(t, 3, next.granted(t).Permit())
				w.unlisted("exports")
			})
		})
	}
}

func TestGateThatForgotTheHoldersChoosesAgainInTheSameAttempt(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, k := w.open(), w.holdPermits(w.open(), 5)[3]
		w.gateOf(l, "exports").Server().FlushAll()
		const times = 6 // its first choice may be right by chance
		for range times {
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(handoverTime)
			k = w.hold(l, "exports", time.Minute, Permits(5))
		}
		require.EqualValues(t, times, l.Stats().Attempts)
	})
}

func TestGateWithoutAVoteKeepsWaitersForPermitsInOrder(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.gateOf(w.open(), "exports").RestartEmpty()
		k := w.holdPermits(w.open(), 2)[1]
		var waiters []*acquiring
		for range 4 {
			waiters = append(waiters, w.waits(w.open(patient), "exports", Permits(2)))
		}
		for i, next := range waiters {
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(handoverTime)
			require.True(t, next.over(), "waiter %d", i)
			k = next.granted(t)
		}
	})
}

func TestSilentGatesKeepNoPermit(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		inWorld(t, nodes, func(t *testing.T, w *world) {
			l := w.open()
			for _, f := range w.nodes {
				f.Hang()
			}
			_, err := l.TryAcquire(t.Context(), "exports", time.Minute, Permits(9))
			require.ErrorIs(t, err, ErrNoQuorum)
			for _, f := range w.nodes {
				f.Resume()
			}
			time.Sleep(5 * time.Second)
			for i := range 9 {
				w.keyless(wire.PermitName("exports", i))
			}
		})
	}
}

func TestCallersThatAskAtOnceGetAllPermits(t *testing.T) {
	for down := range 3 {
		inWorld(t, 5, func(t *testing.T, w *world) {
			for _, f := range w.nodes[:down] {
				f.Stop()
			}
			lockers := []*Locker{w.open(), w.open(), w.open(), w.open()}
			got := make(chan int, 20)
			var callers sync.WaitGroup
			for i := range cap(got) {
				callers.Go(func() {
					if k, err := lockers[i%4].TryAcquire(t.Context(), "exports", time.Minute, Permits(5)); err == nil {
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
	inWorld(t, 3, func(t *testing.T, w *world) {
		l, heir := w.open(), w.open()
		locks := w.holdPermits(l, 3, MinHold(30*time.Second))
		k, err := heir.Resume(t.Context(), "exports", locks[2].Token(), time.Minute, Permits(3))
		require.NoError(t, err)
		require.Equal(t, 2, k.Permit())
		_, err = heir.Resume(t.Context(), "exports", locks[2].Token(), time.Minute, Permits(3))
		require.ErrorIs(t, err, ErrLost)
		require.ErrorIs(t, locks[2].Renew(t.Context(), time.Minute), ErrLost)
		require.NoError(t, locks[1].Release(t.Context()))

		for _, f := range w.nodes {
			f.Stop()
		}
		_, err = heir.Resume(t.Context(), "exports", k.Token(), time.Minute, Permits(3))
		require.ErrorIs(t, err, ErrNoQuorum)
		for _, f := range w.nodes {
			f.StartEmpty()
		}
		_, err = w.open().TryAcquire(t.Context(), "exports", time.Minute, Permits(3))
		require.ErrorIs(t, err, ErrHeld)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(30 * time.Second)
		require.Equal(t, 1, w.hold(l, "exports", time.Minute, Permits(3)).Permit())
	})
}

func TestSeveralKeysHaveTheSamePermit(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithFencing())
		w.hold(l, "a", time.Minute)
		locks := w.holdPermits(l, 2)
		require.NoError(t, locks[0].Release(t.Context()))
		time.AfterFunc(100*time.Millisecond, func() { _ = locks[1].Release(t.Context()) })
		k, err := l.AcquireAll(t.Context(), []string{"exports", "a"}, time.Minute, Permits(2), Wait(time.Second))
		require.NoError(t, err)
		require.Equal(t, []string{"exports", "a"}, k.Keys())
		time.Sleep(handoverTime)
		for _, key := range k.Keys() {
			require.Equal(t, 3, w.count(wire.PermitName(key, k.Permit()), k.Token()))
		}
	})
}

func TestNamesAndNumbersOfPermits(t *testing.T) {
	seen := make(map[string]bool)
	for _, key := range []string{"x", "{x}", "{x}:", "x:", "{{x}}", "a}b", "{}", "}", "a{x}b", "7"} {
		for i, name := range permitNames(key, 12) {
			require.False(t, seen[name], name)
			seen[name] = true
			back, permit := wire.SplitPermit(name)
			require.Equal(t, []any{key, i, listName(key)}, []any{back, permit, listName(name)})
		}
	}
	require.NotEmpty(t, ownerOf(wire.Promised), "waiters would poll as behind another library")
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.open()
		for _, n := range []int{-1, 0, 1001} {
			_, err := l.Acquire(t.Context(), "x", time.Minute, Permits(n))
			require.ErrorContains(t, err, "is outside 1 … 1,000")
		}
		w.hold(l, "x", time.Minute, Permits(1000))
		_, err := l.TryAcquire(t.Context(), "{x}:redlock-permit-1", time.Minute)
		require.ErrorContains(t, err, "keeps names")
	})
}
