package api

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestALockOfABareMajorityBecomesWholeAtItsRenewals(t *testing.T) {
	world.Run(t, 5, func(t *testing.T, w *world.World) {
		a := w.Open()
		w.Nodes[3].Stop()
		w.Nodes[4].Hang()
		k := w.Hold(a, "orders", 10*time.Second, redlock.AutoRenew())
		require.Equal(t, 3, k.Nodes())
		w.Nodes[3].StartEmpty()
		w.Nodes[4].Resume()
		time.Sleep(11 * time.Second)
		require.Equal(t, 5, k.Nodes())
		b := w.Open()
		for _, f := range w.Nodes[:2] { // two of the three that granted it
			f.Server().Del("orders")
		}
		_, err := b.TryAcquire(t.Context(), "orders", 10*time.Second)
		require.ErrorIs(t, err, redlock.ErrHeld)
		time.Sleep(11 * time.Second)
		require.NoError(t, k.Err())
		require.Equal(t, 5, w.Count("orders", k.Token()))
	})
}

func TestNodeWhoseConnectionBrokeInAWonRoundGetsTheKey(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		time.Sleep(time.Second)
		w.Nodes[0].Deafen()
		k := w.Hold(l, "orders", 10*time.Second, redlock.MinHold(time.Hour))
		time.Sleep(3 * time.Second)
		require.Equal(t, 3, k.Nodes())
		w.Nodes[1].Deafen()
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(20 * time.Second)
		require.Equal(t, 3, w.Count("orders", released(k)))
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
		require.ErrorIs(t, renewOnce(t.Context(), k, 10*time.Second), redlock.ErrNoQuorum,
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

func TestRenewalThatHeardTooFewNodesHealsNone(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(10 * time.Millisecond)
		for i, f := range w.Nodes {
			f.Server().FlushAll()
			f.Delay(time.Duration(i) * 10 * time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, k.Renew(ctx, time.Minute), context.DeadlineExceeded)
		time.Sleep(100 * time.Millisecond)
		w.RequireNoKey("orders")
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
	})
}

func TestRenewalDoesNotSpinOnNodesThatCannotBeHealed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(5 * time.Second)
		w.Each(func(f *world.Node) {
			f.Fail(refusing("OOM", "SET"))
			f.RestartEmpty()
		})
		require.ErrorContains(t, renewOnce(t.Context(), k, time.Minute), "had lost the key in a restart")
		require.Less(t, len(w.Nodes[0].Commands(" extend ")), 10)
	})
}

func TestAHolderHealsANodeOnceARivalsTokenIsGone(t *testing.T) {
	for _, gone := range []time.Duration{time.Millisecond, 100 * time.Millisecond, 400 * time.Millisecond} {
		for _, delay := range []time.Duration{0, time.Millisecond} { // its answer comes before the verdict, or after
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				w.Nodes[0].Store("orders", newToken("rival"), gone+delay)
				w.Nodes[0].Delay(delay)
				k := w.Hold(l, "orders", time.Minute)
				time.Sleep(time.Second)
				require.Equal(t, 3, w.Count("orders", k.Token()), "gone after %v", gone)
			})
		}
	}
}

func TestHealingGivesUpOnATokenThatStays(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Nodes[0].Store("orders", "rival", time.Hour)
		w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(10 * time.Second)
		require.Len(t, w.Nodes[0].Commands("EVALSHA "+world.RenewScript.SHA), 5)
		require.Equal(t, "rival", w.Nodes[0].Value("orders"))
	})
}

// Two processes share a token, and the second has extended its TTL. After a restart, the first one heals the nodes
// for the time that its own handle has left. It is farther away, so its command is the last to arrive.
func TestHealingByAnOlderHandleLeavesTheLongerTTL(t *testing.T) {
	for name, opts := range readerAndWriter {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				lockers := openAt(w, 20*time.Millisecond, 0)
				older := w.Hold(lockers[0], "orders", 10*time.Second, opts...)
				newer, err := lockers[1].Resume(t.Context(), "orders", older.Token(), time.Hour, redlock.KeepToken())
				require.NoError(t, err)
				time.Sleep(time.Second)
				w.Each(func(f *world.Node) { f.Restart() })

				time.Sleep(20 * time.Second)
				require.ErrorIs(t, older.Err(), redlock.ErrLost)
				require.NoError(t, newer.Err())
				requireRefused(t, w.Open())
			})
		})
	}
}

// Two nodes have lost the key, so a rival may have had the lock. The first renewal cannot tell, because it does not hear the last
// node. If it healed either of the two, the second renewal would succeed.
func TestAFailedRenewalHealsNothingThatWouldHideALoss(t *testing.T) {
	const ttl = 600 * time.Millisecond // so a renewal waits for 150 ms
	for name, c := range map[string]struct {
		upset   func(nodes []*world.Node)
		timeout time.Duration
	}{
		"only a node without the key answers": {timeout: ttl, upset: func(nodes []*world.Node) {
			nodes[0].FailPrefix("EVALSHA", "ERR busy with something else")
			nodes[2].FailPrefix("EVALSHA", "ERR busy with something else")
		}},
		"the caller gives up": {timeout: 10 * time.Millisecond, upset: func(nodes []*world.Node) {
			nodes[2].Delay(20 * time.Millisecond)
		}},
		"a rival has one node, and the other answers too late": {timeout: ttl, upset: func(nodes []*world.Node) {
			nodes[1].Store("orders", newToken("rival"), time.Minute)
			nodes[2].Down.Delay(160 * time.Millisecond)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", ttl)
				time.Sleep(time.Millisecond)
				w.Nodes[1].Server().Del("orders")
				w.Nodes[2].Server().Del("orders")
				c.upset(w.Nodes)
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				require.Error(t, k.Renew(ctx, ttl))
				w.Each(func(f *world.Node) { f.Fail(nil); f.Delay(0) })
				time.Sleep(200 * time.Millisecond)
				require.NoError(t, k.Err())
				require.ErrorIs(t, k.Renew(t.Context(), ttl), redlock.ErrLost)
			})
		})
	}
}

func TestAHealedNodeCountsForTheReleaseOfAJob(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute, redlock.MinHold(time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[1].Server().Del("orders")
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(time.Millisecond)
		w.Nodes[2].Stop()
		require.NoError(t, k.Release(t.Context()))
	})
}

// The restore has been refused for a while, so its next try is up to 100 ms away.
func TestARenewalDoesNotWaitForTheNextTryOfARestore(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		n, k := w.Nodes[0], w.Hold(w.Open(), "orders", time.Minute)
		n.FailPrefix("SET orders", "OOM command not allowed")
		n.RestartEmpty()
		time.Sleep(500 * time.Millisecond)
		awaitRestore(n)
		n.Fail(nil)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
	})
}
