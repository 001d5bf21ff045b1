package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestLossIsToldAtUntilEvenIfEveryNodeHangs(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.AutoRenew()}} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			l := w.Open()
			k := w.Hold(l, "orders", 2*time.Second, opts...)
			ctx, cancel := k.Context(t.Context())
			defer cancel()
			for _, f := range w.Nodes {
				f.Hang()
			}
			<-k.Done()
			require.Zero(t, time.Until(k.Until()), "at until, not before or after")
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			require.ErrorIs(t, k.Err(), redlock.ErrLost)
			require.ErrorContains(t, k.Err(), `"orders"`)
			require.Zero(t, k.Validity())

			begin := time.Now()
			require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost)
			require.Zero(t, time.Since(begin), "without any I/O")
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
			_, err := l.TryAcquire(t.Context(), "orders", 2*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.LessOrEqual(t, time.Since(begin), 400*time.Millisecond)
		})
	}
}

func TestReleaseAfterUntilIsALossAndSaysByHowMuch(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Second)
		time.Sleep(time.Until(k.Until()) + 3200*time.Millisecond)
		next := w.Hold(l, "orders", 10*time.Second)
		err := k.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotErrorIs(t, err, redlock.ErrReleased)
		require.ErrorContains(t, err, "3.2s after")
		require.Equal(t, 3, w.Count("orders", next.Token()), "nothing a former holder does touches the next one's key")
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
		require.ErrorIs(t, k.Err(), redlock.ErrLost, "how it ended does not change")
	})
}

func TestReleaseAfterALossThatARenewalFoundDoesNotSpeakOfTheValidity(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		for _, f := range w.Nodes {
			f.Server().Del("orders")
		}
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrLost)
		err := k.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.NotContains(t, err.Error(), "after its validity", "which is not over")
	})
}

func TestSecondReleaseIsErrReleased(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Second)
		require.NoError(t, k.Release(t.Context()))
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrReleased)
		require.NotErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestReleaseThatFindsTheTokenGoneOnAQuorumIsALoss(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		for i, f := range w.Nodes[:3] {
			f.Server().Del("orders")
			if i > 0 {
				require.NoError(t, f.Server().Set("orders", "someone"))
			}
		}
		err := k.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		time.Sleep(time.Millisecond)
		require.Equal(t, "someone", w.Nodes[1].Value("orders"))
		require.Equal(t, 0, w.Count("orders", k.Token()))
	})
}

func TestReleaseIsNotALossWhereAMinorityForgot(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[1].Server().Del("orders")
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestReleaseComesBackAtTheNodeTimeoutWhenNoQuorumConfirms(t *testing.T) {
	for ttl, timeout := range map[time.Duration]time.Duration{time.Minute: 200 * time.Millisecond, 400 * time.Millisecond: 100 * time.Millisecond} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", ttl)
			time.Sleep(time.Millisecond)
			for _, f := range w.Nodes[:3] {
				f.Hang()
			}
			begin := time.Now()
			releasing := world.Go(func() error { return k.Release(t.Context()) })
			time.Sleep(time.Millisecond)
			require.ErrorIs(t, k.Err(), redlock.ErrReleased, "before any node has answered")
			err := <-releasing
			require.Equal(t, timeout, time.Since(begin))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, w.Nodes[0].Addr)
			for _, f := range w.Nodes {
				f.Resume()
			}
			time.Sleep(2500 * time.Millisecond)
			w.RequireNoKey("orders") // the debts were paid
		})
	}
}

func TestReleaseWithACancelledContextLeavesNoKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.NoError(t, k.Release(ctx))
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestReleaseFollowsItsAcquireOnASlowNode(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[2].Delay(150 * time.Millisecond)
		for range 5 {
			k := w.Hold(l, "orders", 10*time.Second)
			require.NoError(t, k.Release(t.Context()))
		}
		time.Sleep(3 * time.Second)
		w.RequireNoKey("orders")
	})
}

func TestThousandsOfAcquireRenewReleaseLeaveNoKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		var wg sync.WaitGroup
		for c := range 10 {
			wg.Go(func() {
				for i := range 20 {
					key := fmt.Sprintf("k%d", (c+i)%7)
					k, err := l.Acquire(t.Context(), key, time.Second, redlock.Wait(0), redlock.AutoRenew())
					require.NoError(t, err)
					renewed := make(chan error)
					go func() { renewed <- k.Renew(t.Context(), time.Second) }()
					require.NoError(t, k.Release(t.Context()))
					if err := <-renewed; err != nil {
						require.ErrorIs(t, err, redlock.ErrReleased)
					}
				}
			})
		}
		wg.Wait()
		time.Sleep(100 * time.Millisecond)
		for i := range 7 {
			w.RequireNoKey(fmt.Sprintf("k%d", i))
		}
		require.Zero(t, l.Stats().Holding)
	})
}

func TestASuspendedMachineFindsItsLocksLost(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		l := w.Open(world.WithClocks(machine.Now, time.Now))
		k := w.Hold(l, "orders", 10*time.Second)
		machine.SetSlept(9 * time.Second)
		require.InDelta(t, 0.9, k.Validity().Seconds(), 0.1)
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

func TestContextOfAnEndedLockHasEnded(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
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
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrReleased)
	})
}

func TestHandlesAreSafeForConcurrentUse(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Second, redlock.AutoRenew(), redlock.MaxHold(5*time.Second))
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				for range 5 {
					_, _, _, _, _ = k.Key(), k.Token(), k.Owner(), k.Until(), k.Nodes()
					if err := k.Renew(t.Context(), time.Second); err != nil {
						require.ErrorIs(t, err, redlock.ErrReleased)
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
		w.RequireNoKey("orders")
	})
}

func TestDoRunsUnderTheLockAndReleases(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			time.Sleep(5 * time.Second) // renewed meanwhile
			require.NoError(t, ctx.Err())
			require.Equal(t, 3, w.Count("orders", k.Token()))
			return nil
		})
		require.NoError(t, err)
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestDoReturnsTheErrorOfItsFunctionFirst(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		business := errors.New("out of stock")
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { return business })
		require.Equal(t, business, err)

		err = l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			for _, f := range w.Nodes {
				f.Hang()
			}
			<-ctx.Done()
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrLost)
			return business
		})
		require.ErrorIs(t, err, business)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Regexp(t, "^out of stock", err.Error())
	})
}

func TestDoTellsOfALossThatItsFunctionDidNotNotice(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		err := w.Open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			for _, f := range w.Nodes {
				f.Hang()
			}
			time.Sleep(2 * time.Second)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestDoTellsOfALossAlsoIfItsFunctionReleases(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		err := w.Open().Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			defer func() { _ = k.Release(ctx) }()
			w.Each((*world.Node).Hang)
			time.Sleep(2 * time.Second)
			w.Each((*world.Node).Resume)
			return nil
		})
		require.ErrorIs(t, err, redlock.ErrLost)
	})
}

func TestDoWithoutTheLockDoesNotRunItsFunction(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Hold(l, "orders", 10*time.Second)
		err := l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { panic("ran") })
		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

func TestDoReleasesWhenItsFunctionPanicsOrReleasesItself(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		require.PanicsWithValue(t, "boom", func() {
			_ = l.Do(t.Context(), "orders", time.Second, func(context.Context, *redlock.Lock) error { panic("boom") })
		})
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
		err := l.Do(t.Context(), "orders", time.Second, func(ctx context.Context, k *redlock.Lock) error {
			return k.Release(ctx)
		})
		require.NoError(t, err)
	})
}

// A SET NX that arrives late finds the key and changes nothing.
func TestALostReplyToTheAcquireDoesNotBoundLaterRenewals(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		w.Nodes[0].Mute()
		k := w.Hold(l, "orders", 2*time.Second)
		time.Sleep(300 * time.Millisecond)
		w.Nodes[0].Resume()
		time.Sleep(300 * time.Millisecond)
		for range 3 {
			require.NoError(t, k.Renew(t.Context(), time.Minute))
			time.Sleep(100 * time.Millisecond)
		}
		require.Equal(t, 5, k.Nodes())
		require.Greater(t, k.Validity(), 59*time.Second)
	})
}

// cutOffRenewal loses a renewal of ttl on two of three nodes, which are up again afterwards.
func cutOffRenewal(w *world.World, k *redlock.Lock, ttl time.Duration) {
	w.T.Helper()
	for _, f := range w.Nodes[:2] {
		f.Hang()
	}
	require.ErrorIs(w.T, k.Renew(w.T.Context(), ttl), redlock.ErrNoQuorum)
	time.Sleep(250 * time.Millisecond)
	for _, f := range w.Nodes[:2] {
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
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", time.Minute)
				time.Sleep(time.Millisecond)
				for _, ttl := range ttls {
					cutOffRenewal(w, k, ttl)
				}
				begin := time.Now()
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				require.LessOrEqual(t, k.Until().Sub(begin), 6*time.Second)
				require.Greater(t, k.Until().Sub(begin), 5*time.Second)
			})
		})
	}
}

// The node answered a longer renewal with an error, so its key has the life that it had.
func TestANodeThatRefusedALongerRenewalIsNotTakenForOneWhoseClockRunsAhead(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(func(command string) string {
			if strings.HasPrefix(command, "EVALSHA") {
				return "ERR busy with something else"
			}
			return ""
		})
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[0].Fail(nil)
		w.Nodes[2].Stop() // so that the vote of the first node is needed
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.Hold(l, "other", time.Minute)
	})
}

// The first round of an acquire with a fence is won while its call to a slow node is still queued.
// The second round is lost: that call must not leave a key after the undo.
func TestWhatIsQueuedOfAWonFirstRoundIsNotSentAfterTheUndo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		world.SkipOn32Bits(t)
		l := w.OpenHidden(redlock.WithFencing()) // a pool, whose calls about one key wait for each other
		for i, f := range w.Nodes[:2] {
			f.SetFence(t, "orders", ahead(time.Duration(i+1)*time.Hour))
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA "+world.RenewScript.SHA) {
					return "ERR no"
				}
				return ""
			})
		}
		w.Nodes[2].Delay(150 * time.Millisecond)
		w.Hold(l, "first", 10*time.Second) // keeps the worker of the slow node busy
		time.Sleep(time.Millisecond)
		_, err := l.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		require.Empty(t, w.Nodes[2].Commands("orders"))
		w.RequireNoKey("orders")
	})
}

func TestTheEndOfMaxHoldIsReachedByOneRenewal(t *testing.T) {
	for _, grain := range []time.Duration{0, 300 * time.Microsecond, 999_999} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			var renewals []time.Duration
			l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, i redlock.RenewalInfo) {
				renewals = append(renewals, time.Until(i.Until))
			}}))
			begin := time.Now()
			k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(12*time.Second+grain))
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		end := time.Now().Add(12 * time.Second)
		k := w.Hold(l, "orders", 10*time.Second, redlock.MaxHold(12*time.Second))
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
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			a, b := w.Open(), w.Open()
			begin := time.Now()
			k := w.Hold(a, "nightly", ttl, redlock.MinHold(hold))
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			require.InDelta(t, hold, time.Since(begin)+w.Nodes[0].TTL("nightly"), float64(grain))
			require.ErrorIs(t, k.Err(), redlock.ErrReleased)
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
			for _, l := range []*redlock.Locker{a, b} {
				_, err := l.TryAcquire(t.Context(), "nightly", ttl)
				require.ErrorIs(t, err, redlock.ErrHeld)
			}
			next, err := b.Acquire(t.Context(), "nightly", ttl, redlock.Wait(time.Minute))
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(begin), hold)
			require.Less(t, time.Since(begin), hold+grain+500*time.Millisecond, "a back-off step later at most")
			require.NoError(t, next.Release(t.Context()))
			requireNoProbeKey(w)
		})
	}
}

func TestAJobThatIsLongerThanMinHoldFreesItsKeyAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "nightly", time.Second, redlock.MinHold(3*time.Second), redlock.AutoRenew())
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Release(t.Context()))
		w.Hold(l, "nightly", time.Second)
	})
}

// Nodes that are not reached keep the key for the ttl alone: those that are reached are a quorum.
func TestMinHoldEndsWithTheLoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second, redlock.MinHold(time.Hour))
		<-k.Done() // the nodes keep the key for a moment more
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrReleased)
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
	})
}

func TestANodeThatWasDownAtTheReleaseKeepsTheKeyForMinHoldOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[2].Start()
		time.Sleep(8 * time.Second)
		require.Equal(t, 3, w.Count("nightly", released(k)))
		time.Sleep(4 * time.Second)
		w.RequireNoKey("nightly")
	})
}

// It refuses the release, and keeps the other key.
func TestANodeThatLostOneOfItsKeysKeepsTheOthersForMinHoldOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.HoldAll(w.Open(), []string{"a", "b"}, time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Server().Del("a")
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(15 * time.Second)
		w.RequireNoKey("b")
	})
}

// The SET is cut off on its way to a node, and arrives when the lock is long over.
func TestALateAcquireOfALockWithMinHoldIsTakenBack(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(2 * time.Second)}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			l := w.Open()
			w.Nodes[2].Hang()
			k := w.Hold(l, "orders", 10*time.Second, opts...)
			time.Sleep(time.Millisecond)
			w.Nodes[2].Cut()
			time.Sleep(10 * time.Millisecond)
			require.NoError(t, k.Release(t.Context()))
			time.Sleep(20 * time.Second)
			w.Nodes[2].Resume()
			w.Nodes[2].Store("orders", k.Token(), 10*time.Second)
			time.Sleep(5 * time.Second)
			w.RequireNoKey("orders")
		})
	}
}

func TestMinHoldNeedsAQuorumOnly(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "nightly", time.Second, redlock.MinHold(10*time.Second))
		w.Nodes[2].Hang()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(2 * time.Second)
		w.Nodes[2].Resume()
		for end := time.Now().Add(7 * time.Second); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			_, err := b.TryAcquire(t.Context(), "nightly", time.Second)
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
		}
		time.Sleep(2 * time.Second)
		w.Hold(b, "nightly", time.Second)
	})
}

func TestMinHoldOfSeveralKeysAndOfDo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k, err := a.TryAcquireAll(t.Context(), []string{"x", "y"}, time.Second, redlock.MinHold(5*time.Second))
		require.NoError(t, err)
		require.NoError(t, k.Release(t.Context()))
		require.NoError(t, a.Do(t.Context(), "z", time.Second, func(context.Context, *redlock.Lock) error {
			return nil
		}, redlock.MinHold(5*time.Second)))
		time.Sleep(4900 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			_, err := b.TryAcquire(t.Context(), key, time.Second)
			require.ErrorIs(t, err, redlock.ErrHeld)
		}
		time.Sleep(200 * time.Millisecond)
		for _, key := range []string{"x", "y", "z"} {
			w.Hold(b, key, time.Second)
		}
	})
}

// The rest is given to keys that still hold the token, to no others.
func TestMinHoldTakesNoKeyFromOthers(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "nightly", time.Second, redlock.MinHold(10*time.Second))
		time.Sleep(1500 * time.Millisecond)
		other := w.Hold(b, "nightly", 5*time.Second)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		require.NoError(t, other.Release(t.Context()))
		requireNoProbeKey(w)
	})
}

func TestCallersOfThisLockerWaitForTheEndOfMinHoldToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "nightly", time.Second, redlock.MinHold(3*time.Second))
		next := make(chan error, 1)
		go func() {
			_, err := l.Acquire(t.Context(), "nightly", time.Second, redlock.Wait(time.Minute))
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
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l := openSilent(w, redlock.WithMaxTTL(time.Minute))
		for _, d := range []time.Duration{0, -time.Second, time.Minute + 1} {
			_, err := l.TryAcquire(t.Context(), "nightly", time.Second, redlock.MinHold(d))
			requireNames(t, err, "MinHold", "1ms … 1m0s")
		}
	})
}

func TestANodeThatLoadsItsDataAtTheEndOfMinHoldGetsTheReleaseLater(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "nightly", time.Hour, redlock.MinHold(10*time.Second))
		time.Sleep(time.Second)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
		w.Nodes[2].Fail(func(string) string { return "LOADING Redis is loading the dataset in memory" })
		w.Nodes[2].Start()
		time.Sleep(15 * time.Second)
		w.Nodes[2].Fail(nil)
		time.Sleep(time.Minute)
		w.RequireNoKey("nightly")
	})
}

func TestDoTellsOfTheWorkWhateverTheReleaseMeets(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var release error
		l := w.Open(redlock.WithTrace(&redlock.Trace{Released: func(_ context.Context, info redlock.ReleaseInfo) {
			release = info.Err
		}}))
		for i, call := range []func(context.Context, string, time.Duration, func(context.Context, *redlock.Lock) error,
			...redlock.AcquireOption) error{
			l.Do, l.Lead,
		} {
			require.NoError(t, call(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
				w.Each(func(f *world.Node) { f.Refuse(errors.New("unreachable")) })
				return nil
			}))
			require.ErrorIs(t, release, redlock.ErrNoQuorum)
			require.NotErrorIs(t, release, redlock.ErrNotAcquired)
			require.EqualValues(t, i+1, l.Stats().ReleaseFailed)
			w.Each(func(f *world.Node) { f.Refuse(nil) })
			time.Sleep(2 * time.Second)
			w.RequireNoKey("orders")

			requireClasses(t, call(t.Context(), "orders", time.Minute, func(context.Context, *redlock.Lock) error {
				w.Each(func(f *world.Node) { f.Server().Del("orders") })
				return nil
			}), redlock.ErrLost)
			require.ErrorIs(t, release, redlock.ErrLost)
		}
	})
}

func TestMaxHoldIsNotBlamedForASuspension(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		machine := &world.Machine{}
		k := w.Hold(w.OpenWithClock(machine.Now), "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(time.Hour))
		time.Sleep(time.Minute)
		machine.SetSlept(2 * time.Hour)
		require.ErrorContains(t, k.Err(), "its validity ran out")
	})
}
