package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestRenewSetsTheTTLAndNeverAdds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(4 * time.Second)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
		for range 5 {
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		}
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.LessOrEqual(t, f.TTL("orders"), 10*time.Second)
		}
		begin = time.Now()
		require.NoError(t, k.Renew(t.Context(), time.Second), "a shorter ttl is set too")
		require.Equal(t, begin.Add(time.Second-12*time.Millisecond), k.Until())
		time.Sleep(time.Second)
		w.RequireNoKey("orders")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestRenewFailureNeverLengthensUntil(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		until := k.Until()
		w.Nodes[0].Stop()
		w.Nodes[1].Stop()
		for range 3 {
			err := k.Renew(t.Context(), 20*time.Second)
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.NotErrorIs(t, err, redlock.ErrLost)
			require.Equal(t, until, k.Until())
			require.NoError(t, k.Err(), "an outage leaves the lock held until until")
			time.Sleep(time.Second)
		}
		begin := time.Now()
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrNoQuorum)
		require.Equal(t, begin.Add(time.Second-12*time.Millisecond), k.Until(), "one node has the shorter ttl now")
	})
}

func TestRenewMayBeRepeatedAfterAnOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		for _, f := range w.Nodes {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrNoQuorum)
		for _, f := range w.Nodes {
			f.Resume()
		}
		time.Sleep(2500 * time.Millisecond)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-102*time.Millisecond), k.Until())
	})
}

func TestRenewEndsWithItsContextAndLeavesTheLockHeld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		for _, f := range w.Nodes {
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[1].Server().Del("orders")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, w.Count("orders", k.Token()))
		require.Equal(t, 3, k.Nodes())
	})
}

func TestRenewReachesANodeThatWasDownAtTheAcquire(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[1].Stop()
		l := w.Open()
		k := w.Hold(l, "orders", 60*time.Second)
		require.Equal(t, 2, k.Nodes())
		w.Nodes[1].StartEmpty()
		time.Sleep(3 * time.Second)
		require.NoError(t, k.Renew(t.Context(), 60*time.Second))
		time.Sleep(time.Millisecond)
		require.Equal(t, 3, k.Nodes())
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestHealedNodesDoNotCountInTheRenewalThatHealsThem(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[1].Server().Del("orders")
		err := k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorIs(t, k.Err(), redlock.ErrLost, "a definite loss ends the lock at once")
		<-k.Done()
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestHealedNodesCountFromTheNextRenewalOn(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[0].Server().Del("orders")
		w.Nodes[1].Stop()
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrNoQuorum,
			"one holds, one is healed, one is down")
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
	})
}

func TestThreeNodesRestartedOneByOneWithTwoRenewalsBetweenKeepTheLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes {
			f.Stop()
			time.Sleep(time.Second)
			f.StartEmpty()
			time.Sleep(10 * time.Second)
			require.NoError(t, k.Err())
		}
		require.Equal(t, 3, k.Nodes())
		require.Equal(t, 3, w.Count("orders", k.Token()))
	})
}

func TestALateRenewalDoesNotTouchTheNextHoldersKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "orders", time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrNoQuorum)
		<-k.Done()
		for _, f := range w.Nodes {
			f.Resume()
		}
		time.Sleep(5 * time.Second)
		next := w.Hold(b, "orders", 10*time.Second)
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrLost)
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		time.Sleep(time.Second)
		require.Equal(t, 3, w.Count("orders", next.Token()))
	})
}

func TestRenewalsOfOneLockDoNotOverlap(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		for i, f := range w.Nodes {
			f.Delay(time.Duration(10+i*7) * time.Millisecond)
		}
		k := w.Hold(l, "orders", 10*time.Second)
		done := make(chan error, 2)
		go func() { done <- k.Renew(t.Context(), time.Second) }()
		time.Sleep(time.Millisecond)
		begin := time.Now()
		go func() { done <- k.Renew(t.Context(), 20*time.Second) }()
		require.NoError(t, <-done)
		require.NoError(t, <-done)
		require.Greater(t, k.Until().Sub(begin), 19*time.Second)
		time.Sleep(100 * time.Millisecond)
		for _, f := range w.Nodes {
			require.Greater(t, f.TTL("orders"), time.Until(k.Until()))
		}
	})
}

// A shorter renewal that was cut off on a quorum may still reach it after a longer one.
func TestUntilAllowsForAShorterRenewalThatArrivesLate(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes[:2] {
			f.Hang()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 4*time.Second), redlock.ErrNoQuorum)
		for _, f := range w.Nodes[:2] {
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		time.Sleep(time.Millisecond)
		w.Nodes[1].Hang()
		require.NoError(t, k.Renew(t.Context(), 100*time.Millisecond))
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		w.Nodes[1].Cut()
		w.Nodes[1].Resume()
		time.Sleep(time.Second)
		w.Nodes[2].Hang()
		w.Nodes[0].Delay(120 * time.Millisecond)
		w.Nodes[1].Delay(120 * time.Millisecond)
		until := k.Until()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.NoError(t, k.Err())
		require.Equal(t, until, k.Until())
	})
}

func TestAutoRenewKeepsTheLock(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 20*time.Second, redlock.AutoRenew())
		time.Sleep(5*time.Minute + time.Second)
		require.NoError(t, k.Err())
		renewals := len(w.Nodes[0].Commands("EVALSHA"))
		require.GreaterOrEqual(t, renewals, 30, "one every ttl/2 or sooner")
		require.LessOrEqual(t, renewals, 38, "but not before 0.4 ttl")
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Minute)
		w.RequireNoKey("orders")
		require.Len(t, w.Nodes[0].Commands("EVALSHA"), renewals+1, "no renewal after the release")
	})
}

func TestAutoRenewSurvivesAnOutageShorterThanTheValidity(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		time.Sleep(4900 * time.Millisecond)
		for _, f := range w.Nodes {
			f.Hang()
		}
		time.Sleep(2500 * time.Millisecond)
		for _, f := range w.Nodes {
			f.Resume()
		}
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestAutoRenewRetriesWithJitterUntilUntil(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA") {
					return "ERR out of order"
				}
				return ""
			})
		}
		<-k.Done()
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		time.Sleep(5 * time.Millisecond) // one may be on its way
		tries := len(w.Nodes[0].Commands("EVALSHA"))
		require.Greater(t, tries, 8)
		require.Less(t, tries, 100)
		time.Sleep(time.Minute)
		require.Len(t, w.Nodes[0].Commands("EVALSHA"), tries, "no renewal after the loss")
	})
}

func TestAutoRenewEndsAtOnceWhenAQuorumHasAnotherToken(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		begin := time.Now()
		time.Sleep(time.Second)
		for _, f := range w.Nodes[1:] {
			require.NoError(t, f.Server().Set("orders", "someone"))
		}
		<-k.Done()
		require.InDelta(t, 4.5, time.Since(begin).Seconds(), 0.56, "at the first renewal")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		var q *redlock.QuorumError
		require.ErrorAs(t, k.Err(), &q)
		require.Equal(t, []int{1, 2}, []int{q.Granted, q.Refused})
	})
}

func TestMaxHoldEndsALockThatRenewsItself(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(33*time.Second))
		<-k.Done()
		held := time.Since(begin)
		require.LessOrEqual(t, held, 33*time.Second)
		require.Greater(t, held, 32*time.Second)
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.ErrorContains(t, k.Err(), "MaxHold of 33s")
		time.Sleep(33*time.Second - held + 10*time.Millisecond)
		w.RequireNoKey("orders") // nor do the nodes keep it longer
		require.Less(t, len(w.Nodes[0].Commands("EVALSHA")), 10)
	})
}

func TestMaxHoldBoundsManualRenewalsToo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		begin := time.Now()
		k := w.Hold(l, "orders", 10*time.Second, redlock.MaxHold(15*time.Second))
		require.NoError(t, k.Renew(t.Context(), 10*time.Minute))
		require.LessOrEqual(t, k.Until().Sub(begin), 15*time.Second)
		<-k.Done()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

func TestAShorterRenewalByHandKeepsTheAutomaticOnesGoing(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 20*time.Second, redlock.AutoRenew())
		require.NoError(t, k.Renew(t.Context(), 2*time.Second))
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
		require.Greater(t, k.Validity(), 5*time.Second, "back at its own ttl")
	})
}

func TestALongerRenewalByHandIsNotShortenedByTheAutomaticOnes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		until := k.Until()
		time.Sleep(30 * time.Second)
		require.GreaterOrEqual(t, len(w.Nodes[0].Commands("EVALSHA")), 6, "they go on")
		require.WithinDuration(t, until, k.Until(), 10*time.Millisecond)
		w.Each(func(f *world.Node) { f.Hang() })
		time.Sleep(time.Until(until) - time.Second)
		require.NoError(t, k.Err(), "an outage that the renewal by hand allows for")
		w.Each(func(f *world.Node) { f.Resume() })
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
		require.Less(t, k.Validity(), 10*time.Second, "back at its own ttl")
	})
}

// A shorter renewal by hand whose answer was lost: later renewals are believed for its ttl alone,
// but come every half of the longer one.
func TestALostShorterRenewalByHandDoesNotEndTheAutomaticOnes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second, redlock.AutoRenew())
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes[:2] {
			f.Mute()
		}
		require.ErrorIs(t, k.Renew(t.Context(), 4*time.Second), redlock.ErrNoQuorum)
		w.Each((*world.Node).Resume)
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestWhatIsLeftOfALostRenewalIsNotSent(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.OpenHidden() // it sends one pipeline at a time
		k := w.Hold(l, "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(100 * time.Millisecond) })
		go func() { _, _ = l.Inspect(t.Context(), "stock") }()
		time.Sleep(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, k.Renew(ctx, 30*time.Second), context.DeadlineExceeded)
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { require.Empty(t, f.Commands(" 30000 ")) })
	})
}

// The node has lost a renewal with its connection. The next one begins before the node greets again.
func TestANodeThatComesBackGetsTheLatestRenewalAlone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		f := w.Nodes[2]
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

// manyHeld acquires so many locks as fast as the nodes can.
func manyHeld(w *world.World, l *redlock.Locker, locks int, ttl time.Duration) {
	w.T.Helper()
	var wg sync.WaitGroup
	for c := range 100 {
		wg.Go(func() {
			for i := c; i < locks; i += 100 {
				w.Hold(l, fmt.Sprint("k", i), ttl, redlock.AutoRenew())
			}
		})
	}
	wg.Wait()
}

// All are due within moments of each other, and together are many times what the nodes serve within
// a node timeout. Each is kept, since they wait in the process and not at the nodes.
func TestThousandsOfLocksAreKeptByNodesThatServeAFewHundredInANodeTimeout(t *testing.T) {
	long.Test(t)
	const locks = 1000
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		manyHeld(w, l, locks, 10*time.Second)
		for _, f := range w.Nodes {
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
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		const locks = 500
		l := w.Open()
		manyHeld(w, l, locks, 10*time.Second)
		for _, f := range w.Nodes {
			f.Up.Limit(locks * 180)
		}
		time.Sleep(12 * time.Second)
		w.Each((*world.Node).Hang)
		time.Sleep(3 * time.Second)
		w.Each((*world.Node).Resume)
		time.Sleep(15 * time.Second)
		s := l.Stats()
		t.Logf("%d renewals, %d failed, %d lost", s.Renewed, s.RenewFailed, s.Lost)
		require.Zero(t, s.Lost)
		require.Less(t, int(s.RenewFailed), 3*locks/2, "nodes that are down are not asked for each lock again and again")
	})
}

func TestAReleaseEndsARenewalUnderWayAtOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		w.Each(func(f *world.Node) { f.Hang() })
		renewing := world.Go(func() error { return k.Renew(t.Context(), 10*time.Second) })
		time.Sleep(time.Millisecond)
		begin := time.Now()
		releasing := world.Go(func() error { return k.Release(t.Context()) })
		require.ErrorIs(t, <-renewing, redlock.ErrReleased)
		require.Zero(t, time.Since(begin))
		<-releasing
	})
}

func TestAReleaseIsOwedForAsLongAsTheLongestRenewalLasts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Second)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		w.Nodes[0].Stop()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(10 * time.Second)
		w.Nodes[0].Start()
		require.NotEmpty(t, w.Nodes[0].Value("orders"))
		time.Sleep(3 * time.Second)
		w.RequireNoKey("orders")
	})
}

// A renewal by hand reaches the end of MaxHold, so none is left to do. Then a shorter one needs others after it.
func TestAutoRenewGoesOnAfterAShorterRenewalNearTheEndOfMaxHold(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second, redlock.AutoRenew(), redlock.MaxHold(time.Minute))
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
		opts        []redlock.Option
	}{
		"defaults": {100 * time.Millisecond, 30 * time.Millisecond, nil},
		"a slow backoff": {
			10 * time.Second, 300 * time.Millisecond, []redlock.Option{redlock.WithBackoff(time.Minute, time.Minute)},
		},
	} {
		t.Run(name, func(t *testing.T) {
			lost := 0
			for range 10 {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					k := w.Hold(w.Open(c.opts...), "orders", c.ttl, redlock.AutoRenew())
					time.Sleep(c.ttl * 2 / 5)
					for _, f := range w.Nodes {
						f.Hang()
					}
					time.Sleep(c.ttl/10 + c.outage)
					for _, f := range w.Nodes {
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
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithDrift(0.01, 100*time.Millisecond))
		k := w.Hold(l, "orders", 200*time.Millisecond, redlock.AutoRenew())
		time.Sleep(5 * time.Second)
		require.NoError(t, k.Err())
	})
}

// The error must not say that the lock is still held.
func TestARenewalThatTheReleaseOvertakesSaysSo(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each((*world.Node).Hang)
		renewed := world.Go(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		released := world.Go(func() error { return k.Release(t.Context()) })
		err := <-renewed
		require.ErrorIs(t, err, redlock.ErrReleased)
		require.NotErrorIs(t, err, redlock.ErrNoQuorum)
		w.Each((*world.Node).Resume)
		require.NoError(t, <-released)
	})
}

func TestARenewalThatEndsWithTheLockNamesTheSilentNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", 10*time.Second)
		time.Sleep(k.Validity() - 50*time.Millisecond)
		w.Each((*world.Node).Hang)
		err := k.Renew(t.Context(), 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrLost)
		for _, f := range w.Nodes {
			require.ErrorContains(t, err, f.Addr)
		}
	})
}

func TestCloseEndsRunningRenewalsAsLostAndWaitsForThem(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var lost atomic.Int32
		l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, info redlock.RenewalInfo) {
			time.Sleep(190 * time.Millisecond)
			if errors.Is(info.Err, redlock.ErrLost) {
				lost.Add(1)
			}
		}}))
		for i := range 50 {
			w.Hold(l, fmt.Sprint(i), time.Second, redlock.AutoRenew())
		}
		w.Each((*world.Node).Mute)
		time.Sleep(510 * time.Millisecond)
		time.AfterFunc(time.Millisecond, func() { w.Each((*world.Node).Resume) })
		require.NoError(t, l.Close())
		require.EqualValues(t, 50, lost.Load())
	})
}
