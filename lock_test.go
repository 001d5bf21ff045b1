package redlock

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestLossIsToldAtUntilEvenIfEveryNodeHangs(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {AutoRenew()}} {
		inWorld(t, 5, func(t *testing.T, w *world) {
			l := w.open()
			k := w.hold(l, "orders", 2*time.Second, opts...)
			ctx, cancel := k.Context(t.Context())
			defer cancel()
			for _, f := range w.nodes {
				f.Hang()
			}
			<-k.Done()
			require.Zero(t, time.Until(k.Until()), "at until, not before or after")
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), ErrLost)
			require.ErrorIs(t, k.Err(), ErrLost)
			require.ErrorContains(t, k.Err(), `"orders"`)
			require.Zero(t, k.Validity())

			begin := time.Now()
			require.ErrorIs(t, k.Renew(t.Context(), time.Second), ErrLost)
			require.Zero(t, time.Since(begin), "without any I/O")
			require.ErrorIs(t, k.Release(t.Context()), ErrLost)
			_, err := l.TryAcquire(t.Context(), "orders", 2*time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
			require.LessOrEqual(t, time.Since(begin), 400*time.Millisecond)
		})
	}
}

func TestReleaseAfterUntilIsALossAndSaysByHowMuch(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Second)
		time.Sleep(time.Until(k.Until()) + 3200*time.Millisecond)
		next := w.hold(l, "orders", 10*time.Second)
		err := k.Release(t.Context())
		require.ErrorIs(t, err, ErrLost)
		require.NotErrorIs(t, err, ErrReleased)
		require.ErrorContains(t, err, "3.2s after")
		require.Equal(t, 3, w.count("orders", next.Token()), "nothing a former holder does touches the next one's key")
		require.ErrorIs(t, k.Release(t.Context()), ErrReleased)
		require.ErrorIs(t, k.Err(), ErrLost, "how it ended does not change")
	})
}

func TestReleaseAfterALossThatARenewalFoundDoesNotSpeakOfTheValidity(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		for _, f := range w.nodes {
			f.Server().Del("orders")
		}
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrLost)
		err := k.Release(t.Context())
		require.ErrorIs(t, err, ErrLost)
		require.NotContains(t, err.Error(), "after its validity", "which is not over")
	})
}

func TestSecondReleaseIsErrReleased(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Second)
		require.NoError(t, k.Release(t.Context()))
		require.ErrorIs(t, k.Release(t.Context()), ErrReleased)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), ErrReleased)
		require.NotErrorIs(t, k.Err(), ErrLost)
	})
}

func TestReleaseThatFindsTheTokenGoneOnAQuorumIsALoss(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		for i, f := range w.nodes[:3] {
			f.Server().Del("orders")
			if i > 0 {
				require.NoError(t, f.Server().Set("orders", "someone"))
			}
		}
		err := k.Release(t.Context())
		require.ErrorIs(t, err, ErrLost)
		time.Sleep(time.Millisecond)
		require.Equal(t, "someone", w.nodes[1].Value("orders"))
		require.Equal(t, 0, w.count("orders", k.Token()))
	})
}

func TestReleaseIsNotALossWhereAMinorityForgot(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[0].Server().Del("orders")
		w.nodes[1].Server().Del("orders")
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestReleaseComesBackAtTheNodeTimeoutWhenNoQuorumConfirms(t *testing.T) {
	for ttl, timeout := range map[time.Duration]time.Duration{time.Minute: 200 * time.Millisecond, 400 * time.Millisecond: 100 * time.Millisecond} {
		inWorld(t, 5, func(t *testing.T, w *world) {
			k := w.hold(w.open(), "orders", ttl)
			time.Sleep(time.Millisecond)
			for _, f := range w.nodes[:3] {
				f.Hang()
			}
			begin := time.Now()
			releasing := underWay(func() error { return k.Release(t.Context()) })
			time.Sleep(time.Millisecond)
			require.ErrorIs(t, k.Err(), ErrReleased, "before any node has answered")
			err := <-releasing
			require.Equal(t, timeout, time.Since(begin))
			require.ErrorIs(t, err, ErrNoQuorum)
			require.ErrorContains(t, err, w.nodes[0].Addr)
			for _, f := range w.nodes {
				f.Resume()
			}
			time.Sleep(2500 * time.Millisecond)
			w.keyless("orders") // the debts were paid
		})
	}
}

func TestReleaseWithACancelledContextLeavesNoKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, k.Release(ctx))
		time.Sleep(time.Millisecond)
		w.keyless("orders")
	})
}

func TestReleaseFollowsItsAcquireOnASlowNode(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[2].Delay(150 * time.Millisecond)
		for range 5 {
			k := w.hold(l, "orders", 10*time.Second)
			require.NoError(t, k.Release(t.Context()))
		}
		time.Sleep(3 * time.Second)
		w.keyless("orders")
	})
}

func TestThousandsOfAcquireRenewReleaseLeaveNoKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		var wg sync.WaitGroup
		for c := range 10 {
			wg.Go(func() {
				for i := range 20 {
					key := fmt.Sprintf("k%d", (c+i)%7)
					k, err := l.Acquire(t.Context(), key, time.Second, Wait(0), AutoRenew())
					require.NoError(t, err)
					renewed := make(chan error)
					go func() { renewed <- k.Renew(t.Context(), time.Second) }()
					require.NoError(t, k.Release(t.Context()))
					if err := <-renewed; err != nil {
						require.ErrorIs(t, err, ErrReleased)
					}
				}
			})
		}
		wg.Wait()
		time.Sleep(100 * time.Millisecond)
		for i := range 7 {
			w.keyless(fmt.Sprintf("k%d", i))
		}
		require.Zero(t, l.Stats().Holding)
	})
}

// sleepy is the clock of a machine that can be suspended.
type sleepy struct{ slept atomic.Int64 }

func (s *sleepy) now() clock.Instant {
	return clock.At(time.Now(), time.Duration(s.slept.Load()))
}

func (s *sleepy) sleeps(d time.Duration) { s.slept.Store(int64(d)) }

func TestASuspendedMachineFindsItsLocksLost(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		machine := &sleepy{}
		l := w.open(withClocks(machine.now, time.Now))
		k := w.hold(l, "orders", 10*time.Second)
		machine.sleeps(9 * time.Second)
		require.InDelta(t, 0.9, k.Validity().Seconds(), 0.1)
		require.NoError(t, k.Err())
		machine.sleeps(11 * time.Second)
		require.Zero(t, k.Validity())
		sent := len(w.nodes[0].Commands("orders"))
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrLost)
		require.ErrorIs(t, k.Err(), ErrLost)
		<-k.Done()
		require.Len(t, w.nodes[0].Commands("orders"), sent)
	})
}

func TestASuspensionDuringAShorterRenewalIsALoss(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		machine := &sleepy{}
		k := w.hold(w.openBy(machine.now), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.all((*fakeNode).Mute)
		renewed := make(chan error)
		go func() { renewed <- k.Renew(t.Context(), time.Second) }()
		time.Sleep(time.Millisecond)
		synctest.Wait()
		machine.sleeps(2 * time.Second) // the nodes have dropped the key by now
		require.ErrorIs(t, k.Err(), ErrLost)
		require.ErrorIs(t, <-renewed, ErrLost)
	})
}

func TestContextOfAnEndedLockHasEnded(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		type name struct{}
		parent := context.WithValue(t.Context(), name{}, "v")
		ctx, cancel := k.Context(parent)
		require.NoError(t, ctx.Err())
		require.Equal(t, "v", ctx.Value(name{}))
		cancel()
		require.ErrorIs(t, context.Cause(ctx), context.Canceled)
		require.NoError(t, k.Err(), "the lock does not end with the context")
		require.NoError(t, k.Release(t.Context()))
		ctx, cancel = k.Context(parent)
		defer cancel()
		require.ErrorIs(t, ctx.Err(), context.Canceled)
		require.ErrorIs(t, context.Cause(ctx), ErrReleased)
	})
}

func TestHandlesAreSafeForConcurrentUse(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", time.Second, AutoRenew(), MaxHold(5*time.Second))
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				for range 5 {
					_, _, _, _, _ = k.Key(), k.Token(), k.Owner(), k.Until(), k.Nodes()
					if err := k.Renew(t.Context(), time.Second); err != nil {
						require.ErrorIs(t, err, ErrReleased)
					}
					ctx, cancel := k.Context(t.Context())
					_, _, _ = k.Validity(), k.Err(), ctx.Err()
					cancel()
					time.Sleep(time.Duration(i) * time.Millisecond)
				}
				if i == 49 {
					require.NoError(t, k.Release(t.Context()))
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Millisecond)
		w.keyless("orders")
	})
}

func TestDoRunsUnderTheLockAndReleases(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *Lock) error {
			time.Sleep(5 * time.Second) // renewed meanwhile
			require.NoError(t, ctx.Err())
			require.Equal(t, 3, w.count("orders", k.Token()))
			return nil
		})
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		w.keyless("orders")
	})
}

func TestDoReturnsTheErrorOfItsFunctionFirst(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		business := errors.New("out of stock")
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *Lock) error { return business })
		require.Equal(t, business, err)

		err = l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *Lock) error {
			for _, f := range w.nodes {
				f.Hang()
			}
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), ErrLost)
			return business
		})
		require.ErrorIs(t, err, business)
		require.ErrorIs(t, err, ErrLost)
		require.Regexp(t, "^out of stock", err.Error())
	})
}

func TestDoTellsOfALossThatItsFunctionDidNotNotice(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		err := w.open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *Lock) error {
			for _, f := range w.nodes {
				f.Hang()
			}
			time.Sleep(2 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, ErrLost)
	})
}

func TestDoTellsOfALossAlsoIfItsFunctionReleases(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		err := w.open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *Lock) error {
			defer k.Release(ctx)
			w.all((*fakeNode).Hang)
			time.Sleep(2 * time.Second)
			w.all((*fakeNode).Resume)
			return nil
		})
		require.ErrorIs(t, err, ErrLost)
	})
}

func TestDoWithoutTheLockDoesNotRunItsFunction(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.hold(l, "orders", 10*time.Second)
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *Lock) error { panic("ran") })
		require.ErrorIs(t, err, ErrHeld)
	})
}

func TestDoReleasesWhenItsFunctionPanicsOrReleasesItself(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		require.PanicsWithValue(t, "boom", func() {
			_ = l.Do(t.Context(), "orders", time.Second, func(context.Context, *Lock) error { panic("boom") })
		})
		time.Sleep(time.Millisecond)
		w.keyless("orders")
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *Lock) error { return k.Release(ctx) })
		require.NoError(t, err)
	})
}

// A SET NX that arrives late finds the key and changes nothing.
func TestALostReplyToTheAcquireDoesNotBoundLaterRenewals(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		w.nodes[0].Mute()
		k := w.hold(l, "orders", 2*time.Second)
		time.Sleep(300 * time.Millisecond)
		w.nodes[0].Resume()
		time.Sleep(300 * time.Millisecond)
		for range 3 {
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			time.Sleep(100 * time.Millisecond)
		}
		require.Equal(t, 5, k.Nodes())
		require.Greater(t, k.Validity(), 59*time.Second)
	})
}

// cutOff loses a renewal of ttl on two of three nodes, which are up again afterwards.
func (w *world) cutOff(k *Lock, ttl time.Duration) {
	w.t.Helper()
	for _, f := range w.nodes[:2] {
		f.Hang()
	}
	require.ErrorIs(w.t, k.Renew(w.t.Context(), ttl), ErrNoQuorum)
	time.Sleep(250 * time.Millisecond)
	for _, f := range w.nodes[:2] {
		f.Resume()
	}
	time.Sleep(2500 * time.Millisecond)
}

func TestOfSeveralCutOffRenewalsTheShortestBoundsTheNextOne(t *testing.T) {
	for name, ttls := range map[string][]time.Duration{
		"shorter first": {6 * time.Second, 15 * time.Second},
		"longer first":  {15 * time.Second, 6 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				k := w.hold(w.open(), "orders", time.Minute)
				time.Sleep(time.Millisecond)
				for _, ttl := range ttls {
					w.cutOff(k, ttl)
				}
				begin := time.Now()
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				require.LessOrEqual(t, k.Until().Sub(begin), 6*time.Second)
				require.Greater(t, k.Until().Sub(begin), 5*time.Second)
			})
		})
	}
}

func TestLateShorterRenewalIsNotTakenForLostTime(t *testing.T) {
	now := after(0)
	k := lockOnHandSetClock(&now, 10*time.Second)
	k.on[0] = presence{place: present, ttl: 20 * time.Second, cut: 4 * time.Second}
	now = after(time.Second)
	r := k.newRenewal(10 * time.Second)
	require.Nil(t, r.countLoss(0, &answer{vote: granted, Result: wire.Result{Timed: true, Left: 3 * time.Second}}))
	loss := r.countLoss(0, &answer{vote: granted, Result: wire.Result{Timed: true, Left: 2 * time.Second}})
	require.Equal(t, []time.Duration{time.Second}, loss.missing)
}

func TestAQuorumPromisesWhatItsShortestMemberKeepsWhateverTheOthersDo(t *testing.T) {
	now := after(0)
	for _, c := range []struct {
		cuts []time.Duration // by node: 0 for none
		want time.Duration
	}{
		{[]time.Duration{0}, 20},
		{[]time.Duration{5}, 5},
		{[]time.Duration{30}, 20},
		{[]time.Duration{0, 0, 0}, 20},
		{[]time.Duration{5, 0, 0}, 20}, // two of three promise it all
		{[]time.Duration{5, 7, 0}, 7},
		{[]time.Duration{5, 7, 6}, 6},
		{[]time.Duration{5, 0, -1}, 5}, // the third did not grant
		{[]time.Duration{0, 5, 0, 6, 0}, 20},
		{[]time.Duration{0, 5, 7, 6, 0}, 7},
	} {
		k := lockOnHandSetClock(&now, 10*time.Second)
		k.on, k.quorum = make([]presence, len(c.cuts)), majority(len(c.cuts))
		r := &round{ttl: 20, calls: make([]call, len(c.cuts))}
		for i, cut := range c.cuts {
			r.calls[i].vote = granted
			if cut < 0 {
				r.calls[i].vote = failed
			}
			k.on[i].cut = max(0, cut)
		}
		require.Equal(t, c.want, k.promised(r), "%v", c.cuts)
	}
}

// The node answered a longer renewal with an error, so its key has the life that it had.
func TestANodeThatRefusedALongerRenewalIsNotTakenForOneWhoseClockRunsAhead(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA") {
				return "ERR busy with something else"
			}
			return ""
		})
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		w.nodes[0].Fail(nil)
		w.nodes[2].Stop() // so that the vote of the first node is needed
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.hold(l, "other", time.Minute)
	})
}

// Two in flight could reach the nodes in different orders, and the longer one would be believed.
func TestARenewalIsNotSentWhileAnotherOneIsUndecided(t *testing.T) {
	for name, second := range map[string]func(k *Lock){
		"by hand":   func(k *Lock) { _ = k.Renew(k.locker.life, 20*time.Second) },
		"automatic": func(*Lock) {},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				var options []AcquireOption
				if name == "automatic" {
					options = append(options, AutoRenew())
				}
				k := w.hold(w.open(), "orders", 10*time.Second, options...)
				for _, f := range w.nodes[1:] {
					f.Delay(190 * time.Millisecond)
				}
				if name == "automatic" {
					k.mu.Lock()
					next := k.renewal.next
					k.mu.Unlock()
					time.Sleep(time.Until(next.Time()) - 20*time.Millisecond)
				}
				first := underWay(func() error { return k.Renew(t.Context(), 10*time.Second) })
				time.Sleep(time.Millisecond)
				go second(k)
				time.Sleep(100 * time.Millisecond)
				require.Len(t, w.nodes[0].Commands("EVALSHA"), 1, "this node answers quickly, the others not yet")
				require.NoError(t, <-first)
				time.Sleep(100 * time.Millisecond)
				if name == "by hand" {
					require.Len(t, w.nodes[0].Commands("EVALSHA"), 2)
				}
			})
		})
	}
}

// The first round of an acquire with a fence is won while its call to a slow node is still queued.
// The second round is lost: that call must not leave a key after the undo.
func TestWhatIsQueuedOfAWonFirstRoundIsNotSentAfterTheUndo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		wide(t)
		l := w.openHidden(WithFencing()) // a pool, whose calls about one key wait for each other
		for i, f := range w.nodes[:2] {
			f.setNumber(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA "+renewScript.SHA) {
					return "ERR no"
				}
				return ""
			})
		}
		w.nodes[2].Delay(150 * time.Millisecond)
		w.hold(l, "first", 10*time.Second) // keeps the worker of the slow node busy
		time.Sleep(time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, ErrNoQuorum)
		time.Sleep(time.Second)
		require.Empty(t, w.nodes[2].Commands("orders"))
		w.keyless("orders")
	})
}

func TestTheEndOfMaxHoldIsReachedByOneRenewal(t *testing.T) {
	for _, grain := range []time.Duration{0, 300 * time.Microsecond, 999_999} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			var renewals []time.Duration
			l := w.open(WithTrace(&Trace{Renewed: func(_ context.Context, i RenewalInfo) { renewals = append(renewals, time.Until(i.Until)) }}))
			begin := time.Now()
			k := w.hold(l, "orders", 10*time.Second, AutoRenew(), MaxHold(12*time.Second+grain))
			<-k.Done()
			synctest.Wait()
			require.Len(t, renewals, 1, "%v", renewals)
			require.Greater(t, time.Since(begin), 11800*time.Millisecond)
			require.ErrorContains(t, k.Err(), "MaxHold")
		})
	}
}

// The last of these renewals asks for the least TTL, which is longer than what is left.
func TestNoRenewalLeadsBeyondMaxHold(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		end := time.Now().Add(12 * time.Second)
		k := w.hold(l, "orders", 10*time.Second, MaxHold(12*time.Second))
		for _, left := range []time.Duration{7 * time.Second, 100 * time.Millisecond, 4 * time.Millisecond} {
			time.Sleep(time.Until(end) - left)
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
			require.False(t, k.Until().After(end), "%v before the end", left)
		}
	})
}

func TestAShortJobKeepsItsKeyForMinHold(t *testing.T) {
	const hold, grain = 10 * time.Second, 2 * time.Millisecond // a round trip, and rounding
	for _, ttl := range []time.Duration{time.Second, 20 * time.Second} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			a, b := w.open(), w.open()
			begin := time.Now()
			k := w.hold(a, "nightly", ttl, MinHold(hold))
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			require.InDelta(t, hold, time.Since(begin)+w.nodes[0].TTL("nightly"), float64(grain))
			require.ErrorIs(t, k.Err(), ErrReleased)
			require.ErrorIs(t, k.Release(t.Context()), ErrReleased)
			for _, l := range []*Locker{a, b} {
				_, err := l.TryAcquire(t.Context(), "nightly", ttl)
				require.ErrorIs(t, err, ErrHeld)
			}
			next, err := b.Acquire(t.Context(), "nightly", ttl, Wait(time.Minute))
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(begin), hold)
			require.Less(t, time.Since(begin), hold+grain+500*time.Millisecond, "a back-off step later at most")
			require.NoError(t, next.Release(t.Context()))
			w.probeless()
		})
	}
}

func TestAJobThatIsLongerThanMinHoldFreesItsKeyAtOnce(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "nightly", time.Second, MinHold(3*time.Second), AutoRenew())
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Release(t.Context()))
		w.hold(l, "nightly", time.Second)
	})
}

// Nodes that are not reached keep the key for the ttl alone: those that are reached are a quorum.
func TestMinHoldEndsWithTheLoss(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second, MinHold(time.Hour))
		<-k.Done() // the nodes keep the key for a moment more
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), ErrReleased)
		time.Sleep(time.Second)
		w.keyless("orders")
	})
}

func TestANodeThatWasDownAtTheReleaseKeepsTheKeyForMinHoldOnly(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "nightly", time.Hour, MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.nodes[2].Start()
		time.Sleep(8 * time.Second)
		require.Equal(t, 3, w.count("nightly", released(k)))
		time.Sleep(4 * time.Second)
		w.keyless("nightly")
	})
}

// It refuses the release, and keeps the other key.
func TestANodeThatLostOneOfItsKeysKeepsTheOthersForMinHoldOnly(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.holdAll(w.open(), []string{"a", "b"}, time.Hour, MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.nodes[2].Server().Del("a")
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(15 * time.Second)
		w.keyless("b")
	})
}

// The SET is cut off on its way to a node, and arrives when the lock is long over.
func TestALateAcquireOfALockWithMinHoldIsTakenBack(t *testing.T) {
	for _, opts := range [][]AcquireOption{nil, {MinHold(2 * time.Second)}} {
		inWorld(t, 3, func(t *testing.T, w *world) {
			l := w.open()
			w.nodes[2].Hang()
			k := w.hold(l, "orders", 10*time.Second, opts...)
			time.Sleep(time.Millisecond)
			w.nodes[2].Cut()
			time.Sleep(10 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(20 * time.Second)
			w.nodes[2].Resume()
			w.nodes[2].store("orders", k.Token(), 10*time.Second)
			time.Sleep(5 * time.Second)
			w.keyless("orders")
		})
	}
}

func TestMinHoldNeedsAQuorumOnly(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		k := w.hold(a, "nightly", time.Second, MinHold(10*time.Second))
		w.nodes[2].Hang()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(2 * time.Second)
		w.nodes[2].Resume()
		for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			_, err := b.TryAcquire(t.Context(), "nightly", time.Second)
			require.ErrorIs(t, err, ErrNotAcquired)
		}
		time.Sleep(2 * time.Second)
		w.hold(b, "nightly", time.Second)
	})
}

func TestMinHoldOfSeveralKeysAndOfDo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		k, err := a.TryAcquireAll(t.Context(), []string{"x", "y"}, time.Second, MinHold(5*time.Second))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, a.Do(t.Context(), "z", time.Second, func(context.Context, *Lock) error { return nil }, MinHold(5*time.Second)))
		time.Sleep(4900 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			_, err := b.TryAcquire(t.Context(), key, time.Second)
			require.ErrorIs(t, err, ErrHeld)
		}
		time.Sleep(200 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			w.hold(b, key, time.Second)
		}
	})
}

// The rest is given to keys that still hold the token, to no others.
func TestMinHoldTakesNoKeyFromOthers(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		k := w.hold(a, "nightly", time.Second, MinHold(10*time.Second))
		time.Sleep(1500 * time.Millisecond)
		other := w.hold(b, "nightly", 5*time.Second)
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		require.NoError(t, other.Release(t.Context()))
		w.probeless()
	})
}

func TestCallersOfThisLockerWaitForTheEndOfMinHoldToo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		begin := time.Now()
		k := w.hold(l, "nightly", time.Second, MinHold(3*time.Second))
		next := make(chan error, 1)
		go func() {
			_, err := l.Acquire(t.Context(), "nightly", time.Second, Wait(time.Minute))
			next <- err
		}()
		time.Sleep(100 * time.Millisecond)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, <-next)
		require.GreaterOrEqual(t, time.Since(begin), 3*time.Second)
		require.Less(t, time.Since(begin), 3700*time.Millisecond)
	})
}

func TestMinHoldIsBounded(t *testing.T) {
	inWorld(t, 1, func(t *testing.T, w *world) {
		l := w.openSilent(WithMaxTTL(time.Minute))
		for _, d := range []time.Duration{0, -time.Second, time.Minute + 1} {
			_, err := l.TryAcquire(t.Context(), "nightly", time.Second, MinHold(d))
			requireNames(t, err, "MinHold", "1ms … 1m0s")
		}
	})
}

func TestANodeThatLoadsItsDataAtTheEndOfMinHoldGetsTheReleaseLater(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "nightly", time.Hour, MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.nodes[2].Fail(func(string) string { return "LOADING Redis is loading the dataset in memory" })
		w.nodes[2].Start()
		time.Sleep(15 * time.Second)
		w.nodes[2].Fail(nil)
		time.Sleep(time.Minute)
		w.keyless("nightly")
	})
}

func TestDoTellsOfTheWorkWhateverTheReleaseMeets(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var release error
		l := w.open(WithTrace(&Trace{Released: func(_ context.Context, info ReleaseInfo) { release = info.Err }}))
		for i, call := range []func(context.Context, string, time.Duration, func(context.Context, *Lock) error, ...AcquireOption) error{l.Do, l.Lead} {
			require.NoError(t, call(t.Context(), "orders", time.Minute, func(context.Context, *Lock) error {
				w.all(func(f *fakeNode) { f.Refuse(errors.New("unreachable")) })
				return nil
			}))
			require.ErrorIs(t, release, ErrNoQuorum)
			require.NotErrorIs(t, release, ErrNotAcquired)
			require.EqualValues(t, i+1, l.Stats().ReleaseFailed)
			w.all(func(f *fakeNode) { f.Refuse(nil) })
			time.Sleep(2 * time.Second)
			w.keyless("orders")

			requireClasses(t, call(t.Context(), "orders", time.Minute, func(context.Context, *Lock) error {
				w.all(func(f *fakeNode) { f.Server().Del("orders") })
				return nil
			}), ErrLost)
			require.ErrorIs(t, release, ErrLost)
		}
	})
}

func TestMaxHoldIsNotBlamedForASuspension(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		machine := &sleepy{}
		k := w.hold(w.openBy(machine.now), "orders", 10*time.Second, AutoRenew(), MaxHold(time.Hour))
		time.Sleep(time.Minute)
		machine.sleeps(2 * time.Hour)
		require.ErrorContains(t, k.Err(), "its validity ran out")
	})
}
