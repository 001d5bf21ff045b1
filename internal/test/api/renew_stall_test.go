package api

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
	"github.com/redlock-go/redlock/internal/test/world"
)

// renewOnce is for tests that stage the failure of one try, as an automatic renewal makes it.
func renewOnce(ctx context.Context, k *redlock.Lock, ttl time.Duration) error {
	return dropin.RenewOnce(ctx, k, ttl)
}

// timeToFail returns how long a call takes to fail with ErrNoQuorum.
func timeToFail(t *testing.T, call func() error) time.Duration {
	t.Helper()
	begin := time.Now()
	require.ErrorIs(t, call(), redlock.ErrNoQuorum)
	return time.Since(begin)
}

func TestRenewAtHalfTheTTLOutlastsAShortStall(t *testing.T) {
	for engine, open := range bothEngines {
		for _, nodes := range []int{1, 3} {
			for ttl, stall := range map[time.Duration]time.Duration{8 * time.Second: 600 * time.Millisecond, time.Minute: 2 * time.Second} {
				t.Run(fmt.Sprint(engine, "/", nodes, "/", ttl), func(t *testing.T) {
					world.Run(t, nodes, func(t *testing.T, w *world.World) {
						k := w.Hold(open(w), "orders", ttl)
						for range 3 {
							time.Sleep(ttl / 2)
							w.Each((*world.Node).Hang)
							time.AfterFunc(stall, func() { w.Each((*world.Node).Resume) })
							require.NoError(t, k.Renew(t.Context(), ttl))
							require.Greater(t, k.Validity(), ttl*3/4)
						}
					})
				})
			}
		}
	}
}

func TestRenewTriesForThreeSecondsOrAQuarterOfTheValidityOrTTL(t *testing.T) {
	for name, c := range map[string]struct{ after, ttl, want time.Duration }{
		"three seconds": {0, time.Minute, 3 * time.Second},
		"the validity":  {52 * time.Second, time.Minute, 0},
		"the TTL":       {0, 4 * time.Second, time.Second},
	} {
		for fault, spoil := range map[string]func(*world.Node){"hung": (*world.Node).Hang, "stopped": (*world.Node).Stop} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				world.Run(t, 3, func(t *testing.T, w *world.World) {
					k := w.Hold(w.Open(), "orders", time.Minute)
					time.Sleep(c.after)
					w.Each(spoil)
					want := c.want
					if want == 0 {
						want = k.Validity() / 4
					}
					took := timeToFail(t, func() error { return k.Renew(t.Context(), c.ttl) })
					require.LessOrEqual(t, took, want)
					require.Greater(t, took, want-100*time.Millisecond)
					require.NoError(t, k.Err())
				})
			})
		}
	}
}

func TestRenewWaitsLongOnlyOnceInEachOutage(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		l := w.Open()
		k := w.Hold(l, "orders", time.Minute)
		renew := func() error { return k.Renew(t.Context(), time.Minute) }
		for range 2 {
			w.Each((*world.Node).Hang)
			require.Greater(t, timeToFail(t, renew), 2*time.Second)
			for row := range 5 {
				time.Sleep(time.Duration(row) * 2 * time.Second) // even if the calls are far apart
				require.LessOrEqual(t, timeToFail(t, renew), world.DefaultNodeTimeout)
			}
			w.Each((*world.Node).Resume)
			time.Sleep(3 * time.Second)
			require.NoError(t, renew())
		}
		require.EqualValues(t, 12, l.Stats().RenewFailed, "each call counts once")
	})
}

func TestRenewingManyLocksInTurnWaitsOnlyOnceForADeadShard(t *testing.T) {
	withEachShardSick(t, func(t *testing.T, w *world.World, sick, healthy *primary) {
		l := openSharded(w)
		var locks []*redlock.Lock
		for i := range 20 {
			locks = append(locks, w.Hold(l, sick.key(i), 45*time.Second), w.Hold(l, healthy.key(i), 45*time.Second))
		}
		time.Sleep(20 * time.Second)
		sick.Stop()
		begin := time.Now()
		for i, k := range locks {
			require.Equal(t, i%2 == 1, k.Renew(t.Context(), 45*time.Second) == nil)
		}
		require.Less(t, time.Since(begin), 4*time.Second)
	})
}

func TestALockThatHasGivenUpEarlyCostsAnotherNoPatience(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		l, n := w.Open(), w.Nodes[0]
		brief, lasting := w.Hold(l, "brief", 2*time.Second), w.Hold(l, "lasting", time.Minute)
		n.Hang()
		time.AfterFunc(2*time.Second, n.Resume)
		require.ErrorIs(t, brief.Renew(t.Context(), 2*time.Second), redlock.ErrNoQuorum)
		require.NoError(t, lasting.Renew(t.Context(), time.Minute))
	})
}

func TestTheToolsRenewalTriesOnce(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		w.Each((*world.Node).Hang)
		require.LessOrEqual(t, timeToFail(t, func() error { return renewOnce(t.Context(), k, time.Minute) }), world.DefaultNodeTimeout)
	})
}

func TestRenewStopsTryingWhenItsCtxOrItsLockEnds(t *testing.T) {
	const after = time.Second + 10*time.Millisecond
	for want, end := range map[error]func(*redlock.Locker, *redlock.Lock, context.CancelFunc){
		context.Canceled:    func(_ *redlock.Locker, _ *redlock.Lock, cancel context.CancelFunc) { cancel() },
		redlock.ErrReleased: func(_ *redlock.Locker, k *redlock.Lock, _ context.CancelFunc) { _ = k.Release(context.Background()) },
		redlock.ErrClosed:   func(l *redlock.Locker, _ *redlock.Lock, _ context.CancelFunc) { _ = l.Close() },
	} {
		for _, spoil := range []func(*world.Node){(*world.Node).Hang, (*world.Node).Stop} {
			world.Run(t, 3, func(t *testing.T, w *world.World) {
				l := w.Open()
				k := w.Hold(l, "orders", time.Minute)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				w.Each(spoil)
				ended := world.Go(func() error { time.Sleep(after); end(l, k, cancel); return nil })
				begin := time.Now()
				require.ErrorIs(t, k.Renew(ctx, time.Minute), want)
				require.Equal(t, after, time.Since(begin), want)
				require.NoError(t, <-ended)
			})
		}
	}
}

func TestRenewReportsALossThatItFindsAfterAStall(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		k, n := w.Hold(w.Open(), "orders", time.Minute), w.Nodes[0]
		n.Hang()
		n.Store("orders", "rival", time.Minute)
		time.AfterFunc(time.Second, n.Resume)
		begin := time.Now()
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrLost)
		require.Less(t, time.Since(begin), 2*time.Second)
	})
}

func TestRenewSparesTheOnlyNodeThatIsUp(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		k := w.Hold(w.Open(), "orders", time.Minute)
		w.Nodes[1].Stop()
		w.Nodes[2].Stop()
		time.Sleep(time.Second)
		require.ErrorIs(t, k.Renew(t.Context(), time.Minute), redlock.ErrNoQuorum)
		require.LessOrEqual(t, len(w.Nodes[0].Commands(" extend ")), 20)
	})
}

func TestRenewNamesTheCauseOfItsFailureAlthoughItsLastTryIsCutShort(t *testing.T) {
	for delay := 100 * time.Millisecond; delay < 200*time.Millisecond; delay += 20 * time.Millisecond { // of the last try's phase
		world.Run(t, 1, func(t *testing.T, w *world.World) {
			k := w.Hold(w.Open(), "orders", time.Minute)
			w.Nodes[0].Delay(delay)
			w.Nodes[0].FailPrefix("EVALSHA", "ERR out of order")
			require.ErrorContains(t, k.Renew(t.Context(), time.Minute), "out of order")
		})
	}
}

func TestRenewStopsTryingInRealTimeInABusyProcess(t *testing.T) {
	world.Run(t, 1, func(t *testing.T, w *world.World) {
		p := newProcess(w)
		k := w.Hold(p.openSockets(), "orders", time.Minute)
		w.Nodes[0].FailPrefix("EVALSHA", "ERR out of order")
		p.setWait(100 * time.Millisecond)
		require.Less(t, timeToFail(t, func() error { return k.Renew(t.Context(), 10*time.Second) }), 4*time.Second)
	})
}
