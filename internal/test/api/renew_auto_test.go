package api

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/long"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestRenewalsDoNotStarveBehindOtherTraffic(t *testing.T) {
	long.Test(t)
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var late time.Duration
		var mu sync.Mutex
		l := w.Open(redlock.WithTrace(&redlock.Trace{Renewed: func(_ context.Context, i redlock.RenewalInfo) {
			mu.Lock()
			defer mu.Unlock()
			late = max(late, i.Late)
		}}))
		for _, f := range w.Nodes {
			require.NoError(t, f.Server().Set("busy", "someone"))
		}
		k := w.Hold(l, "orders", 800*time.Millisecond, redlock.AutoRenew())
		for i, f := range w.Nodes {
			f.Delay(time.Duration(50+i) * time.Millisecond)
		}
		var wg sync.WaitGroup
		for range 512 {
			wg.Go(func() {
				for begin := time.Now(); time.Since(begin) < 1600*time.Millisecond; {
					_, err := l.TryAcquire(t.Context(), "busy", 10*time.Second)
					require.ErrorIs(t, err, redlock.ErrNotAcquired)
				}
			})
		}
		wg.Wait()
		require.NoError(t, k.Err())
		require.GreaterOrEqual(t, l.Stats().Renewed, uint64(3))
		mu.Lock()
		defer mu.Unlock()
		require.Less(t, late, 50*time.Millisecond)
	})
}

func TestAutoRenewKeepsTheLock(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 20*time.Second, redlock.AutoRenew())
		time.Sleep(5*time.Minute + time.Second)
		require.NoError(t, k.Err())
		renewals := len(w.Nodes[0].Commands("EVALSHA"))
		require.GreaterOrEqual(t, renewals, 33, "one after half the validity or sooner")
		require.LessOrEqual(t, renewals, 41, "but not before 0.4 of it")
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
		w.Each((*world.Node).Hang)
		time.Sleep(2500 * time.Millisecond)
		w.Each((*world.Node).Resume)
		time.Sleep(time.Minute)
		require.NoError(t, k.Err())
	})
}

func TestAutoRenewRetriesWithJitterUntilUntil(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second, redlock.AutoRenew())
		for _, f := range w.Nodes {
			f.Fail(refusing("ERR out of order", "EVALSHA"))
		}
		<-k.Done()
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		time.Sleep(5 * time.Millisecond) // one may be on its way
		tries := len(w.Nodes[0].Commands(world.RenewScript.SHA))
		require.Greater(t, tries, 8)
		require.Less(t, tries, 100)
		time.Sleep(time.Minute)
		require.Len(t, w.Nodes[0].Commands(world.RenewScript.SHA), tries, "no renewal after the loss")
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
		require.InDelta(t, 4.1, time.Since(begin).Seconds(), 0.47, "at the first renewal, after 0.4 to 0.5 of a validity of 9.1 s")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		var q *redlock.QuorumError
		require.ErrorAs(t, k.Err(), &q)
		require.Equal(t, []int{1, 2}, []int{q.Granted, q.Refused})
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
					w.Each((*world.Node).Hang)
					time.Sleep(c.ttl/10 + c.outage)
					w.Each((*world.Node).Resume)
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
