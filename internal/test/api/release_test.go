package api

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

func TestReleaseOfALostLockIsOneBoundedRound(t *testing.T) {
	for name, fault := range map[string]func(f *world.Node){
		"well": func(*world.Node) {}, "hung": (*world.Node).Hang, "down": (*world.Node).Stop, "mute": (*world.Node).Mute,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				k := w.Hold(w.Open(), "orders", time.Second)
				time.Sleep(time.Minute)
				w.Each(fault)
				begin := time.Now()
				require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
				require.LessOrEqual(t, time.Since(begin), world.DefaultNodeTimeout)
				time.Sleep(time.Second)
				require.LessOrEqual(t, len(w.Nodes[0].Commands("EVALSHA")), 2, "a stalled socket also gets what is owed")
			})
		})
	}
}

// Everything that a former holder may still have under way: renewals and releases in slow networks,
// releases owed, an undo; and what it may call.
func TestNothingAFormerHolderDoesTouchesTheNextHoldersKey(t *testing.T) {
	for name, last := range map[string]func(t *testing.T, l *redlock.Locker, k *redlock.Lock){
		"nothing": func(*testing.T, *redlock.Locker, *redlock.Lock) {},
		"release": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) {
			require.ErrorIs(t, k.Release(t.Context()), redlock.ErrLost)
		},
		"renew": func(t *testing.T, _ *redlock.Locker, k *redlock.Lock) {
			require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		},
		"close": func(t *testing.T, l *redlock.Locker, _ *redlock.Lock) { require.NoError(t, l.Close()) },
		"acquire again": func(t *testing.T, l *redlock.Locker, k *redlock.Lock) {
			_, err := l.TryAcquire(t.Context(), "orders", time.Minute, redlock.Owner(k.Owner()))
			require.ErrorIs(t, err, redlock.ErrNotAcquired)
		},
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				a := w.Open()
				k, other := w.Hold(a, "orders", time.Second), w.Hold(a, "other", time.Second)
				time.Sleep(time.Millisecond)
				w.Each(func(f *world.Node) { f.Delay(8 * time.Second) }) // both of these arrive four seconds from now
				require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrNoQuorum)
				_ = other.Release(t.Context())
				w.Each(func(f *world.Node) { f.Delay(0) })
				<-k.Done()
				time.Sleep(time.Second)
				b := w.Open()
				next := w.Hold(b, "orders", 10*time.Second)
				last(t, a, k)
				for i := range 8 {
					require.Equal(t, 3, w.Count("orders", next.Token()))
					for _, f := range w.Nodes {
						require.Greater(t, f.TTL("orders"), time.Until(next.Until()), "nor its ttl")
						require.LessOrEqual(t, f.TTL("orders"), time.Until(next.Until())+903*time.Millisecond)
						if i > 3 {
							require.NotEmpty(t, f.Commands(k.Token()+" 60000"), "the renewal should have arrived")
						}
					}
					time.Sleep(time.Second)
				}
			})
		})
	}
}

func TestAReleaseIsNeverOvertakenByARenewalUnderWay(t *testing.T) {
	for name, fault := range map[string]func(f *world.Node){
		"slow":   func(*world.Node) {},
		"queued": func(*world.Node) {},
		"hung":   (*world.Node).Hang,
		"mute":   (*world.Node).Mute,
		"cut":    (*world.Node).Cut,
	} {
		t.Run(name, func(t *testing.T) {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				for i, f := range w.Nodes {
					f.Delay(time.Duration(20+10*i) * time.Millisecond)
				}
				for after := time.Duration(0); after < 60*time.Millisecond; after += 12 * time.Millisecond {
					k := w.Hold(l, "orders", 2*time.Minute)
					time.Sleep(50 * time.Millisecond)
					if name == "queued" { // behind something else
						go func() { _, _ = l.TryAcquire(t.Context(), fmt.Sprint("other", after), time.Second) }()
						time.Sleep(time.Millisecond)
					}
					renewed := world.Go(func() error { return k.Renew(t.Context(), 2*time.Minute) })
					time.Sleep(after)
					for _, f := range w.Nodes[:2] {
						fault(f)
					}
					_ = k.Release(t.Context())
					if err := <-renewed; err != nil {
						require.ErrorIs(t, err, redlock.ErrReleased)
					}
					time.Sleep(300 * time.Millisecond)
					w.Each((*world.Node).Resume)
					time.Sleep(5 * time.Second)
					w.RequireNoKey("orders")
				}
			})
		})
	}
}

// It is held up on its dead connection, while the release takes a new one.
func TestARenewalThatArrivesAfterTheReleaseIsTakenBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) }) // 300 ms to get there
		require.ErrorIs(t, renewOnce(t.Context(), k, time.Minute), redlock.ErrNoQuorum)
		time.Sleep(10 * time.Millisecond) // the reply is on its slow way, so the connection stays silent
		w.Each(func(f *world.Node) { f.Delay(0) })
		require.ErrorIs(t, k.Release(t.Context()), redlock.ErrNoQuorum,
			"the nodes have just said nothing for a node timeout")
		time.Sleep(5 * time.Second)
		for _, f := range w.Nodes {
			require.Len(t, f.Commands("PEXPIRE orders"), 1, "the late renewal")
		}
		w.RequireNoKey("orders")
	})
}

func TestARenewalThatArrivesAfterAConfirmedReleaseIsTakenBack(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) }) // 300 ms to get there
		renewing := world.Go(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(0) }) // for new connections
		<-renewing                                 //nolint:errcheck // only the end of the call matters
		require.NoError(t, k.Release(t.Context()))
		w.RequireNoKey("orders")
		time.Sleep(5 * time.Second)
		for _, f := range w.Nodes {
			require.Len(t, f.Commands(world.RenewScript.SHA+" 1 orders"), 2,
				"the late renewal, and the one that repeated it")
		}
		w.RequireNoKey("orders")
	})
}

// The node is far away. It refuses the acquire, and the key expires there before the renewal arrives.
func TestAReleaseGoesWhereARenewalIsStillOnItsWay(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		f := w.Nodes[2] // not the gate of this key
		f.Delay(150 * time.Millisecond)
		f.Store("stock", "someone", 80*time.Millisecond)
		k := w.Hold(l, "stock", time.Minute)
		time.Sleep(10 * time.Millisecond)
		require.NoError(t, k.Renew(t.Context(), time.Minute))
		time.Sleep(145 * time.Millisecond) // the refusal has arrived, and the answer to the renewal has not
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(time.Second)
		w.RequireNoKey("stock")
	})
}

// The server is busy when the release is repeated.
func TestARenewalThatArrivesAfterTheReleaseIsTakenBackFromABusyServer(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(600 * time.Millisecond) })
		renewed := world.Go(func() error { return k.Renew(t.Context(), time.Minute) })
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Delay(0) })
		<-renewed //nolint:errcheck // only the end of the call matters
		require.NoError(t, k.Release(t.Context()))
		time.Sleep(350 * time.Millisecond)
		w.Each(func(f *world.Node) {
			f.Fail(refusing("BUSY Redis is busy running a script", "EVALSHA"))
		})
		time.Sleep(time.Second)
		w.Each(func(f *world.Node) { f.Fail(nil) })
		time.Sleep(5 * time.Second)
		w.RequireNoKey("orders")
	})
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

// Timers do not count the time for which a machine was suspended, so Release is the first to see that the lock has expired.
func TestReleaseAfterASuspensionBeyondUntilIsALoss(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		var machine world.Machine
		k := w.Hold(w.OpenWithClock(machine.Now), "orders", time.Minute)
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) { f.Server().FastForward(time.Hour) })
		rival := w.Hold(w.Open(), "orders", time.Minute)

		machine.SetSlept(time.Hour)
		err := k.Release(t.Context())
		require.ErrorIs(t, err, redlock.ErrLost)
		require.ErrorContains(t, err, "after its validity")
		require.Equal(t, 3, w.Count("orders", rival.Token()))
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

func TestALockEndsBeforeAnyNodeGetsItsRelease(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k, states := w.Hold(w.Open(), "orders", time.Minute), make(chan error, len(w.Nodes))
		time.Sleep(time.Millisecond)
		w.Each(func(f *world.Node) {
			f.Fail(func(command string) string {
				if strings.HasPrefix(command, "EVALSHA ") {
					states <- k.Err()
				}
				return ""
			})
		})
		require.NoError(t, k.Release(t.Context()))
		for range w.Nodes {
			require.ErrorIs(t, <-states, redlock.ErrReleased)
		}
	})
}

func TestReleaseComesBackAtTheNodeTimeoutWhenNoQuorumConfirms(t *testing.T) {
	for ttl, timeout := range map[time.Duration]time.Duration{time.Minute: world.DefaultNodeTimeout, 400 * time.Millisecond: 100 * time.Millisecond} {
		world.Run(t, 5, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", ttl)
			time.Sleep(time.Millisecond)
			for _, f := range w.Nodes[:3] {
				f.Hang()
			}
			begin := time.Now()
			releasing := world.Go(func() error { return k.Release(t.Context()) })
			time.Sleep(time.Millisecond)
			require.ErrorIs(t, k.Err(), redlock.ErrReleased, "before a quorum has answered")
			err := <-releasing
			require.Equal(t, timeout, time.Since(begin))
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, w.Nodes[0].Addr)
			w.Each((*world.Node).Resume)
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
		<-releasing //nolint:errcheck // only the end of the call matters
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

// The replies to a release are lost after it ran, and another caller takes the key at once.
func TestAReleaseWhoseRepliesAreLostIsNoLossThoughTheNextHolderIsQuick(t *testing.T) {
	for _, opts := range [][]redlock.AcquireOption{nil, {redlock.MinHold(5 * time.Millisecond)}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", time.Minute, opts...)
			time.Sleep(time.Millisecond)
			w.Each((*world.Node).Mute)
			released := world.Go(func() error { return k.Release(t.Context()) })
			time.Sleep(20 * time.Millisecond)
			for _, f := range w.Nodes {
				require.NoError(t, f.Server().Set("orders", "next/x"))
			}
			w.Each((*world.Node).Cut)
			w.Each((*world.Node).Resume)
			require.NoError(t, <-released)
			require.Equal(t, 3, w.Count("orders", "next/x"))
		})
	}
}

// All servers have restarted in turn since the acquire, but not since the latest renewal.
func TestAReleaseWhoseRepliesAreLostIsNoLossAfterRestarts(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute, redlock.AutoRenew())
		for _, f := range w.Nodes {
			time.Sleep(time.Minute)
			f.Stop()
			f.SetRunID(f.RunID() + "'")
			f.Start()
		}
		time.Sleep(10 * time.Minute)
		require.Equal(t, 3, k.Nodes())
		require.NoError(t, releaseUnheard(w, k))
	})
}

// INFO tells the uptime in whole seconds. So a young node seems to have started after the lock's SET.
func TestAReleaseWhoseRepliesAreLostIsNoLossOnYoungNodes(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		w.Each(func(f *world.Node) { f.StartedAgo(0) })
		require.NoError(t, releaseUnheard(w, w.Hold(w.OpenNow(guardBrief), "orders", time.Minute)))
	})
}

// releaseUnheard releases a lock, but all replies are lost with their connections.
func releaseUnheard(w *world.World, k *redlock.Lock) error {
	w.Each((*world.Node).Mute)
	released := world.Go(func() error { return k.Release(w.T.Context()) })
	time.Sleep(10 * time.Millisecond)
	w.Each((*world.Node).Cut)
	w.Each((*world.Node).Resume)
	return <-released
}

// Another client may have had the key on the new primary and on the node that is gone, unless a renewal has found the token on
// both old nodes since the restore.
func TestReleaseCountsANodeThatWasRestoredLateOnlyAfterARenewalByTheOthers(t *testing.T) {
	for _, c := range []struct {
		renews     bool
		stopsAfter time.Duration
	}{{false, 0}, {false, time.Second + 10*time.Millisecond}, {true, 0}} {
		world.Run(t, 3, func(t *testing.T, w *world.World) {
			k, replaced := w.Hold(w.Open(), "orders", time.Minute), w.Nodes[0]
			time.Sleep(time.Second)
			replaced.Stop()
			time.Sleep(10 * time.Second)
			replaced.StartEmpty()
			replaced.StartedAgo(time.Hour)
			time.Sleep(5 * time.Second)
			require.Equal(t, 3, w.Count("orders", k.Token()))
			if c.renews {
				require.NoError(t, k.Renew(t.Context(), time.Minute))
				time.Sleep(time.Second)
			}
			time.AfterFunc(c.stopsAfter, w.Nodes[1].Stop) // a stop during the release makes it repeat its round
			time.Sleep(time.Second)
			w.Nodes[1].Mute()
			err := k.Release(t.Context())
			if c.renews {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, redlock.ErrNoQuorum)
				require.ErrorContains(t, err, replaced.Addr+": did not have the key for a time after a restart or failover")
			}
			require.Empty(t, replaced.Value("orders"))
			require.Empty(t, w.Nodes[2].Value("orders"))
		})
	}
}
