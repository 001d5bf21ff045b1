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

	"github.com/redlock-go/redlock/internal/pacer"
)

func TestRenewSetsTheTTLAndNeverAdds(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(4 * time.Second)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
		for range 5 {
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		}
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes {
			require.LessOrEqual(t, f.TTL("orders"), 10*time.Second)
		}
		begin = time.Now()
		require.NoError(t, k.Renew(t.Context(), time.Second), "a shorter ttl is set too")
		require.Equal(t, begin.Add(time.Second-12*time.Millisecond), k.Until())
		time.Sleep(time.Second)
		w.keyless("orders")
		require.ErrorIs(t, k.Err(), ErrLost)
	})
}

func TestRenewFailureNeverLengthensUntil(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		until := k.Until()
		w.nodes[0].Stop()
		w.nodes[1].Stop()
		for range 3 {
			err := k.Renew(t.Context(), 20*time.Second)
			require.ErrorIs(t, err, ErrNoQuorum)
			require.NotErrorIs(t, err, ErrLost)
			require.Equal(t, until, k.Until())
			require.NoError(t, k.Err(), "an outage leaves the lock held until until")
			time.Sleep(time.Second)
		}
		begin := time.Now()
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), ErrNoQuorum)
		require.Equal(t, begin.Add(time.Second-12*time.Millisecond), k.Until(), "one node has the shorter ttl now")
	})
}

func TestRenewMayBeRepeatedAfterAnOutage(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		for _, f := range w.nodes {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrNoQuorum)
		for _, f := range w.nodes {
			f.Resume()
		}
		time.Sleep(2500 * time.Millisecond)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
	})
}

func TestRenewEndsWithItsContextAndLeavesTheLockHeld(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		for _, f := range w.nodes {
			f.Hang()
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		begin := time.Now()
		err := k.Renew(ctx, 10*time.Second)
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, k.Err())
	})
}

func TestRenewGivesTheTokenBackToANodeThatForgot(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[1].Server().Del("orders")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, w.count("orders", k.Token()))
		require.Equal(t, 3, k.Nodes())
	})
}

func TestRenewReachesANodeThatWasDownAtTheAcquire(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		w.nodes[1].Stop()
		l := w.open()
		k := w.hold(l, "orders", 60*time.Second)
		require.Equal(t, 2, k.Nodes())
		w.nodes[1].StartEmpty()
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 60*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		w.keyless("orders")
	})
}

func TestHealedNodesDoNotCountInTheRenewalThatHealsThem(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[0].Server().Del("orders")
		w.nodes[1].Server().Del("orders")
		err := k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, ErrLost)
		require.ErrorIs(t, k.Err(), ErrLost, "a definite loss ends the lock at once")
		<-k.Done()
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		time.Sleep(time.Millisecond)
		w.keyless("orders")
	})
}

func TestHealedNodesCountFromTheNextRenewalOn(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[0].Server().Del("orders")
		w.nodes[1].Stop()
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrNoQuorum, "one holds, one is healed, one is down")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
	})
}

func TestThreeNodesRestartedOneByOneWithTwoRenewalsBetweenKeepTheLock(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		for _, f := range w.nodes {
			f.Stop()
			time.Sleep(time.Second)
			f.StartEmpty()
			time.Sleep(10 * time.Second)
			require.NoError(t, k.Err())
		}
		require.Equal(t, 3, k.Nodes())
		require.Equal(t, 3, w.count("orders", k.Token()))
	})
}

func TestALateRenewalDoesNotTouchTheNextHoldersKey(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b := w.open(), w.open()
		k := w.hold(a, "orders", time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), ErrNoQuorum)
		<-k.Done()
		for _, f := range w.nodes {
			f.Resume()
		}
		time.Sleep(5 * time.Second)
		next := w.hold(b, "orders", 10*time.Second)
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), ErrLost)
		time.Sleep(time.Second)
		require.Equal(t, 3, w.count("orders", next.Token()))
	})
}

func TestRenewalsOfOneLockDoNotOverlap(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		for i, f := range w.nodes {
			f.Delay(time.Duration(10+i*7) * time.Millisecond)
		}
		k := w.hold(l, "orders", 10*time.Second)
		done := make(chan error, 2)
		go func() { done <- k.Renew(t.Context(), time.Second) }()
		time.Sleep(time.Millisecond)
		begin := time.Now()
		go func() { done <- k.Renew(t.Context(), 20*time.Second) }()
		require.NoError(t, <-done)
		require.NoError(t, <-done)
		require.Greater(t, k.Until().Sub(begin), 19*time.Second)
		time.Sleep(100 * time.Millisecond)
		for _, f := range w.nodes {
			require.Greater(t, f.TTL("orders"), time.Until(k.Until()))
		}
	})
}

// A shorter renewal that was cut off on a quorum may still reach it after a longer one.
func TestUntilAllowsForAShorterRenewalThatArrivesLate(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes[:2] {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 4*time.Second), ErrNoQuorum)
		for _, f := range w.nodes[:2] {
			f.Resume()
		}
		time.Sleep(time.Second)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 20*time.Second))
		require.LessOrEqual(t, k.Until().Sub(begin), 4*time.Second)
	})
}

// Node 1 may still get a shorter renewal. So it promises little, but nodes 0 and 2 promised more before.
func TestASuccessfulRenewalDoesNotMoveUntilEarlier(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.nodes[1].Hang()
		require.NoError(t, k.Renew(t.Context(), 100*time.Millisecond))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.nodes[1].Cut()
		w.nodes[1].Resume()
		time.Sleep(time.Second)
		w.nodes[2].Hang()
		w.nodes[0].Delay(120 * time.Millisecond)
		w.nodes[1].Delay(120 * time.Millisecond)
		until := k.Until()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.NoError(t, k.Err())
		require.Equal(t, until, k.Until())
	})
}

func TestAutoRenewKeepsTheLock(t *testing.T) {
	inWorld(t, 5, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 20*time.Second, AutoRenew())
		time.Sleep(5*time.Minute + time.Second)
		require.NoError(t, k.Err())
		renewals := len(w.nodes[0].Commands("EVALSHA"))
		require.GreaterOrEqual(t, renewals, 30, "one every ttl/2 or sooner")
		require.LessOrEqual(t, renewals, 38, "but not before 0.4 ttl")
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Minute)
		w.keyless("orders")
		require.Len(t, w.nodes[0].Commands("EVALSHA"), renewals+1, "no renewal after the release")
	})
}

func TestAutoRenewSurvivesAnOutageShorterThanTheValidity(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		time.Sleep(4900 * time.Millisecond)
		for _, f := range w.nodes {
			f.Hang()
		}
		time.Sleep(2500 * time.Millisecond)
		for _, f := range w.nodes {
			f.Resume()
		}
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestAutoRenewRetriesWithJitterUntilUntil(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		for _, f := range w.nodes {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA") {
					return "ERR out of order"
				}
				return ""
			})
		}
		<-k.Done()
		require.ErrorIs(t, k.Err(), ErrLost)
		time.Sleep(5 * time.Millisecond) // one may be on its way
		tries := len(w.nodes[0].Commands("EVALSHA"))
		require.Greater(t, tries, 8)
		require.Less(t, tries, 100)
		time.Sleep(time.Minute)
		require.Len(t, w.nodes[0].Commands("EVALSHA"), tries, "no renewal after the loss")
	})
}

func TestAutoRenewEndsAtOnceWhenAQuorumHasAnotherToken(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		begin := time.Now()
		time.Sleep(time.Second)
		for _, f := range w.nodes[1:] {
			require.NoError(t, f.Server().Set("orders", "someone"))
		}
		<-k.Done()
		require.InDelta(t, 4.5, time.Since(begin).Seconds(), 0.56, "at the first renewal")
		require.ErrorIs(t, k.Err(), ErrLost)
		var q *QuorumError
		require.ErrorAs(t, k.Err(), &q)
		require.Equal(t, []int{1, 2}, []int{q.Granted, q.Refused})
	})
}

func TestMaxHoldEndsALockThatRenewsItself(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		begin := time.Now()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew(), MaxHold(33*time.Second))
		<-k.Done()
		held := time.Since(begin)
		require.LessOrEqual(t, held, 33*time.Second)
		require.Greater(t, held, 32*time.Second)
		require.ErrorIs(t, k.Err(), ErrLost)
		require.ErrorContains(t, k.Err(), "MaxHold of 33s")
		time.Sleep(33*time.Second - held + 10*time.Millisecond)
		w.keyless("orders") // nor do the nodes keep it longer
		require.Less(t, len(w.nodes[0].Commands("EVALSHA")), 10)
	})
}

func TestMaxHoldBoundsManualRenewalsToo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		begin := time.Now()
		k := w.hold(l, "orders", 10*time.Second, MaxHold(15*time.Second))
		require.NoError(t, k.Renew(t.Context(), 10*time.Minute))
		require.LessOrEqual(t, k.Until().Sub(begin), 15*time.Second)
		<-k.Done()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), ErrLost)
	})
}

func TestAShorterRenewalByHandKeepsTheAutomaticOnesGoing(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 20*time.Second, AutoRenew())
		require.NoError(t, k.Renew(t.Context(), 2*time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
		require.Greater(t, k.Validity(), 5*time.Second, "back at its own ttl")
	})
}

func TestALongerRenewalByHandIsNotShortenedByTheAutomaticOnes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		until := k.Until()
		time.Sleep(30 * time.Second)
		require.GreaterOrEqual(t, len(w.nodes[0].Commands("EVALSHA")), 6, "they go on")
		require.WithinDuration(t, until, k.Until(), 10*time.Millisecond)
		w.all(func(f *fakeNode) { f.Hang() })
		time.Sleep(time.Until(until) - time.Second)
		require.NoError(t, k.Err(), "an outage that the renewal by hand allows for")
		w.all(func(f *fakeNode) { f.Resume() })
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
		require.Less(t, k.Validity(), 10*time.Second, "back at its own ttl")
	})
}

// A shorter renewal by hand whose answer was lost: later renewals are believed for its ttl alone,
// but come every half of the longer one.
func TestALostShorterRenewalByHandDoesNotEndTheAutomaticOnes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second, AutoRenew())
		time.Sleep(time.Millisecond)
		for _, f := range w.nodes[:2] {
			f.Mute()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 4*time.Second), ErrNoQuorum)
		w.all((*fakeNode).Resume)
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestWhatIsLeftOfALostRenewalIsNotSent(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.openHidden() // it sends one pipeline at a time
		k := w.hold(l, "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.all(func(f *fakeNode) { f.Delay(100 * time.Millisecond) })
		go func() { _, _ = l.Inspect(t.Context(), "stock") }()
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, k.Renew(ctx, 30*time.Second), context.DeadlineExceeded)
		time.Sleep(time.Second)
		w.all(func(f *fakeNode) { require.Empty(t, f.Commands(" 30000 ")) })
	})
}

// The node has lost a renewal with its connection. The next one begins before the node greets again.
func TestANodeThatComesBackGetsTheLatestRenewalAlone(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		f := w.nodes[2]
		f.Deafen()
		require.NoError(t, k.Renew(t.Context(), 20*time.Second))
		f.Hang()
		f.Cut()
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, k.Renew(t.Context(), 40*time.Second))
		f.Resume()
		time.Sleep(10 * time.Millisecond)
		require.Empty(t, f.Commands("PEXPIRE orders 20000"))
		require.Len(t, f.Commands("PEXPIRE orders 40000"), 1)
	})
}

// crowd fills the window of renewals in flight, so that those that fall due have to wait. The
// returned function lets them go on.
func (l *Locker) crowd() (disperse func()) {
	last, filled := &Lock{}, 0
	for ; l.renewals.Enter(last, l.clock().Add(maxTTL)); filled++ {
	}
	l.renewals.Leave(last)
	return func() {
		for range filled {
			l.renewals.Done(pacer.Ending{})
		}
	}
}

func (l *Locker) queued() int {
	waiting, _ := l.renewals.Load()
	return waiting
}

func (l *Locker) renewalsInFlight() int {
	_, inFlight := l.renewals.Load()
	return inFlight
}

// manyHeld acquires so many locks as fast as the nodes can.
func (w *world) manyHeld(l *Locker, locks int, ttl time.Duration) {
	w.t.Helper()
	var wg sync.WaitGroup
	for c := range 100 {
		wg.Go(func() {
			for i := c; i < locks; i += 100 {
				w.hold(l, fmt.Sprint("k", i), ttl, AutoRenew())
			}
		})
	}
	wg.Wait()
}

// All are due within moments of each other, and together are many times what the nodes serve within
// a node timeout. Each is kept, since they wait in the process and not at the nodes.
func TestThousandsOfLocksAreKeptByNodesThatServeAFewHundredInANodeTimeout(t *testing.T) {
	skipLoad(t)
	const locks = 1000
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		w.manyHeld(l, locks, 10*time.Second)
		for _, f := range w.nodes {
			f.Up.Limit(locks * 60) // a third of the locks a second: a renewal is some 180 bytes
		}
		time.Sleep(20 * time.Second)
		s := l.Stats()
		t.Logf("%d renewals, %d failed, %d lost", s.Renewed, s.RenewFailed, s.Lost)
		require.Zero(t, s.Lost)
		require.GreaterOrEqual(t, int(s.Renewed), 3*locks)
		require.Less(t, int(s.RenewFailed), locks/100)
	})
}

func TestThousandsOfLocksAreKeptThroughAnOutageOfAThirdOfTheirTTL(t *testing.T) {
	skipLoad(t)
	inWorld(t, 3, func(t *testing.T, w *world) {
		const locks = 500
		l := w.open()
		w.manyHeld(l, locks, 10*time.Second)
		for _, f := range w.nodes {
			f.Up.Limit(locks * 180)
		}
		time.Sleep(12 * time.Second)
		w.all((*fakeNode).Hang)
		time.Sleep(3 * time.Second)
		w.all((*fakeNode).Resume)
		time.Sleep(15 * time.Second)
		s := l.Stats()
		t.Logf("%d renewals, %d failed, %d lost", s.Renewed, s.RenewFailed, s.Lost)
		require.Zero(t, s.Lost)
		require.Less(t, int(s.RenewFailed), 3*locks/2, "nodes that are down are not asked for each lock again and again")
	})
}

func TestARenewalThatWaitsForItsTurnSaysHowLateItIs(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var renewed []RenewalInfo
		l := w.open(WithTrace(&Trace{Renewed: func(_ context.Context, i RenewalInfo) { renewed = append(renewed, i) }}))
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		disperse := l.crowd()
		time.Sleep(8 * time.Second)
		synctest.Wait()
		require.NoError(t, k.Err(), "a renewal that waits has not failed")
		require.Empty(t, renewed)
		require.Empty(t, w.nodes[0].Commands("EVALSHA"))
		begin := time.Now()
		disperse()
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		require.Len(t, renewed, 1)
		require.NoError(t, renewed[0].Err)
		require.GreaterOrEqual(t, renewed[0].Late, 3*time.Second)
		require.LessOrEqual(t, renewed[0].Late, 4100*time.Millisecond)
		require.Less(t, renewed[0].Elapsed, 5*time.Millisecond, "its round began when it was launched")
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
		time.Sleep(5 * time.Second)
		synctest.Wait()
		require.Len(t, renewed, 2)
		require.Zero(t, renewed[1].Late)
		require.Zero(t, l.renewalsInFlight())
	})
}

func TestARenewalThatWaitsUntilTheValidityIsOverIsALoss(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		begin := time.Now()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		l.crowd()
		<-k.Done()
		require.Equal(t, 9898*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, k.Err(), ErrLost)
		require.Zero(t, l.queued())
	})
}

func TestARenewalByHandIsNotQueued(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		disperse := l.crowd()
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, l.queued())
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Zero(t, l.queued(), "it is not due any more")
		disperse()
		time.Sleep(3 * time.Second)
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 1)
		time.Sleep(3 * time.Second)
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 2)
		require.Zero(t, l.renewalsInFlight())
	})
}

func TestALockThatEndsLeavesTheQueueOfRenewals(t *testing.T) {
	for name, end := range map[string]func(l *Locker, k *Lock){
		"released": func(_ *Locker, k *Lock) { _ = k.Release(context.Background()) },
		"closed":   func(l *Locker, _ *Lock) { _ = l.Close() },
		"lost":     func(*Locker, *Lock) { time.Sleep(5 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, func(t *testing.T, w *world) {
				l := w.open()
				k := w.hold(l, "orders", 10*time.Second, AutoRenew())
				l.crowd()
				time.Sleep(6 * time.Second)
				require.Equal(t, 1, l.queued())
				end(l, k)
				require.Zero(t, l.queued())
			})
		})
	}
}

func TestALockThatIsReleasedDuringItsAutomaticRenewalGivesItsPlaceBack(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		for _, f := range w.nodes {
			f.Delay(50 * time.Millisecond)
		}
		for l.renewalsInFlight() == 0 {
			time.Sleep(time.Millisecond)
		}
		require.NoError(t, k.Release(t.Context()))
		synctest.Wait()
		require.Zero(t, l.renewalsInFlight())
	})
}

// Between the moment when the queue names a lock and its turn, a renewal by hand may have been
// quicker, or the lock may have ended or be in the queue again.
func TestATurnThatIsNotNeededAnyMoreGivesItsPlaceBack(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open()
		k := w.hold(l, "orders", 10*time.Second, AutoRenew())
		turn := func() { // the place in flight that it has is given back
			l.crowd()
			before := l.renewalsInFlight()
			k.renewItself()
			time.Sleep(10 * time.Millisecond)
			require.Equal(t, before-1, l.renewalsInFlight())
			require.Zero(t, l.queued())
		}
		turn() // not due
		require.Empty(t, w.nodes[0].Commands("EVALSHA"))
		l.crowd()
		time.Sleep(6 * time.Second)
		require.Equal(t, 1, l.queued())
		turn()
		require.Len(t, w.nodes[0].Commands("EVALSHA"), 1)
		require.NoError(t, k.Release(t.Context()))
		turn()
	})
}

func TestAReleaseEndsARenewalUnderWayAtOnce(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		w.all(func(f *fakeNode) { f.Hang() })
		renewing := underWay(func() error { return k.Renew(t.Context(), 10*time.Second) })
		time.Sleep(time.Millisecond)
		begin := time.Now()
		releasing := underWay(func() error { return k.Release(t.Context()) })
		require.ErrorIs(t, <-renewing, ErrReleased)
		require.Zero(t, time.Since(begin))
		<-releasing
	})
}

func TestAReleaseIsOwedForAsLongAsTheLongestRenewalLasts(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.nodes[0].Stop()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(10 * time.Second)
		w.nodes[0].Start()
		require.NotEmpty(t, w.nodes[0].Value("orders"))
		time.Sleep(3 * time.Second)
		w.keyless("orders")
	})
}

// A renewal by hand reaches the end of MaxHold, so none is left to do. Then a shorter one needs others after it.
func TestAutoRenewGoesOnAfterAShorterRenewalNearTheEndOfMaxHold(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second, AutoRenew(), MaxHold(time.Minute))
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Second)
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(30 * time.Second)
		require.NoError(t, k.Err())
		time.Sleep(30 * time.Second)
		require.ErrorContains(t, k.Err(), "MaxHold")
	})
}

func TestAFailedRenewalIsRepeatedWithinTheValidity(t *testing.T) {
	for name, c := range map[string]struct {
		ttl, outage time.Duration
		opts        []Option
	}{
		"defaults":       {100 * time.Millisecond, 30 * time.Millisecond, nil},
		"a slow backoff": {10 * time.Second, 300 * time.Millisecond, []Option{WithBackoff(time.Minute, time.Minute)}},
	} {
		t.Run(name, func(t *testing.T) {
			lost := 0
			for range 10 {
				inWorld(t, 3, func(t *testing.T, w *world) {
					k := w.hold(w.open(c.opts...), "orders", c.ttl, AutoRenew())
					time.Sleep(c.ttl * 2 / 5)
					for _, f := range w.nodes {
						f.Hang()
					}
					time.Sleep(c.ttl/10 + c.outage)
					for _, f := range w.nodes {
						f.Resume()
					}
					time.Sleep(3 * c.ttl)
					if k.Err() != nil {
						lost++
					}
				})
			}
			require.Zero(t, lost, "of 10 locks")
		})
	}
}

func TestAutoRenewKeepsALockWithALargeDriftAllowance(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		l := w.open(WithDrift(0.01, 100*time.Millisecond))
		k := w.hold(l, "orders", 200*time.Millisecond, AutoRenew())
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Err())
	})
}

// The error must not say that the lock is still held.
func TestARenewalThatTheReleaseOvertakesSaysSo(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.all((*fakeNode).Hang)
		renewed := underWay(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		released := underWay(func() error { return k.Release(t.Context()) })
		err := <-renewed
		require.ErrorIs(t, err, ErrReleased)
		require.NotErrorIs(t, err, ErrNoQuorum)
		w.all((*fakeNode).Resume)
		require.NoError(t, <-released)
	})
}

func TestARenewalThatEndsWithTheLockNamesTheSilentNodes(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		k := w.hold(w.open(), "orders", 10*time.Second)
		time.Sleep(k.Validity() - 50*time.Millisecond)
		w.all((*fakeNode).Hang)
		err := k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, ErrLost)
		for _, f := range w.nodes {
			require.ErrorContains(t, err, f.Addr)
		}
	})
}

func TestCloseEndsRunningRenewalsAsLostAndWaitsForThem(t *testing.T) {
	inWorld(t, 3, func(t *testing.T, w *world) {
		var lost atomic.Int32
		l := w.open(WithTrace(&Trace{Renewed: func(_ context.Context, info RenewalInfo) {
			time.Sleep(190 * time.Millisecond)
			if errors.Is(info.Err, ErrLost) {
				lost.Add(1)
			}
		}}))
		for i := range 50 {
			w.hold(l, fmt.Sprint(i), time.Second, AutoRenew())
		}
		w.all((*fakeNode).Mute)
		time.Sleep(510 * time.Millisecond)
		time.AfterFunc(time.Millisecond, func() { w.all((*fakeNode).Resume) })
		require.NoError(t, l.Close())
		require.EqualValues(t, 50, lost.Load())
	})
}
