package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestRenewSetsTheTTLAndNeverAdds(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		time.Sleep(4 * time.Second)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-902*time.Millisecond), k.Until())
		for range 5 {
			require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		}
		time.Sleep(time.Millisecond)
		for _, f := range w.Nodes {
			require.LessOrEqual(t, f.TTL("orders"), 10*time.Second)
		}
		begin = time.Now()
		require.NoError(t, k.Renew(t.Context(), time.Second), "a shorter ttl is set too")
		require.Equal(t, begin.Add(time.Second-92*time.Millisecond), k.Until())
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
		require.Equal(t, begin.Add(time.Second-92*time.Millisecond), k.Until(), "one node has the shorter ttl now")
	})
}

func TestRenewMayBeRepeatedAfterAnOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Each((*world.Node).Hang)
		require.ErrorIs(t, k.Renew(t.Context(), 10*time.Second), redlock.ErrNoQuorum)
		w.Each((*world.Node).Resume)
		time.Sleep(2500 * time.Millisecond)
		begin := time.Now()
		require.NoError(t, k.Renew(t.Context(), 10*time.Second))
		require.Equal(t, begin.Add(10*time.Second-902*time.Millisecond), k.Until())
	})
}

func TestRenewEndsWithItsContextAndLeavesTheLockHeld(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", 10*time.Second)
		w.Each((*world.Node).Hang)
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		begin := time.Now()
		err := k.Renew(ctx, 10*time.Second)
		require.Equal(t, 50*time.Millisecond, time.Since(begin))
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, k.Err())
	})
}

func TestALateRenewalDoesNotTouchTheNextHoldersKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "orders", time.Second)
		time.Sleep(time.Millisecond)
		w.Each((*world.Node).Hang)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrNoQuorum)
		<-k.Done()
		w.Each((*world.Node).Resume)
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
		require.Greater(t, k.Until().Sub(begin), 18*time.Second)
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

func TestALateRenewalDoesNotReviveALostLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		a, b := w.Open(), w.Open()
		k := w.Hold(a, "orders", time.Second)
		until := k.Until()
		time.Sleep(time.Until(until) - 20*time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(50 * time.Millisecond) }) // all grant, 30 ms after until
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost)
		require.Zero(t, time.Since(until), "told at until")
		time.Sleep(100 * time.Millisecond)
		require.NotZero(t, w.Count("orders", k.Token()), "the grants did come, afterwards")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
		require.Equal(t, until, k.Until())
		require.Zero(t, k.Validity())

		w.Each(func(f *world.Node) { f.Delay(0) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		next := w.Hold(b, "orders", 10*time.Second)
		require.NoError(t, next.Release(t.Context())) // held in between, and free again
		time.Sleep(10 * time.Millisecond)
		require.ErrorIs(t, k.Renew(t.Context(), time.Second), redlock.ErrLost, "a key that is gone is no invitation")
		time.Sleep(10 * time.Millisecond)
		w.RequireNoKey("orders")
	})
}

func TestARenewalThatAnswersAfterItsOwnValidityDoesNotCount(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open(redlock.WithDrift(0.9, 2*time.Millisecond))
		k := w.Hold(l, "orders", 10*time.Second)
		w.Each(func(f *world.Node) { f.Delay(20 * time.Millisecond) })
		until := k.Until()
		begin := time.Now()
		err := k.Renew(t.Context(), 100*time.Millisecond) // 8 ms of it are left
		require.ErrorIs(t, err, redlock.ErrLost)
		require.Equal(t, 8*time.Millisecond, time.Since(begin), "told at once")
		require.False(t, k.Until().After(until))
		require.False(t, k.Until().After(begin.Add(8*time.Millisecond)), "the nodes have the shorter ttl now")
		require.ErrorIs(t, k.Err(), redlock.ErrLost)
	})
}

func TestRepeatedRenewalStillFindsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(1100 * time.Millisecond)
		w.Nodes[0].Server().FlushAll()
		w.Nodes[1].Server().FlushAll()
		w.Nodes[1].Deafen()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.Equal(t, 1, w.Count("orders", k.Token()), "a lost lock is not healed")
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
		require.Greater(t, k.Validity(), 54*time.Second)
	})
}

// cutOffRenewal loses a renewal of ttl on two of three nodes, which are up again afterwards.
func cutOffRenewal(w *world.World, k *redlock.Lock, ttl time.Duration) {
	w.T.Helper()
	for _, f := range w.Nodes[:2] {
		f.Hang()
	}
	require.ErrorIs(w.T, renewOnce(w.T.Context(), k, ttl), redlock.ErrNoQuorum)
	time.Sleep(250 * time.Millisecond)
	for _, f := range w.Nodes[:2] {
		f.Resume()
	}
	time.Sleep(2450*time.Millisecond - world.DefaultNodeTimeout) // two of these must fit into the validity of a TTL of 6 s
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

func TestARenewalWhoseContextHasEndedShortensNothing(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		require.ErrorIs(t, k.Renew(ctx, time.Second), context.Canceled)
		time.Sleep(2 * time.Second)
		require.NoError(t, k.Err())
	})
}

// A restart excuses only a missing key.
func TestARenewalThatFindsARivalOnRestartedNodesEndsTheLock(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "job", time.Minute)
		time.Sleep(time.Second)
		for _, n := range w.Nodes[:2] {
			n.RestartEmpty()
			n.Store("job", "rival", time.Minute)
		}
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

// Otherwise the key would stay for a day if the holder crashed.
func TestARenewalResetsATTLThatAnotherHandleHasRaised(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		first := w.Hold(w.Open(), "job", time.Hour)
		second, err := w.Open().Resume(t.Context(), "job", first.Token(), 2*time.Hour, redlock.KeepToken())
		require.NoError(t, err)
		require.NoError(t, first.Renew(t.Context(), 24*time.Hour))
		first.Detach()
		require.NoError(t, second.Renew(t.Context(), 2*time.Hour))
		require.LessOrEqual(t, w.Nodes[0].TTL("job"), 2*time.Hour)
	})
}

// An acquire must know whether the server has restarted, but a server that has the token has not lost it.
func TestARenewalCountsWhileTheServerCannotTellWhoItIs(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k := w.Hold(w.OpenHidden(), "job", time.Minute)
		w.Nodes[0].SetRunID("")
		w.Nodes[0].FailPrefix("INFO", "BUSY")
		require.NoError(t, k.Renew(t.Context(), time.Minute))
	})
}
