package recovery

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// withSentinelURL runs a test with a Sentinel set, and a Locker that has its URL.
func withSentinelURL(t *testing.T, test func(t *testing.T, s *site, l *redlock.Locker), opts ...redlock.Option) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.SentinelSet, 1)
		l, _ := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s, opts...)
		test(t, s, l)
	})
}

func TestRenewalsAndAcquiresFailWhileMostSentinelsAreSilentEvenWithoutTheGuard(t *testing.T) {
	withSentinelURL(t, func(t *testing.T, s *site, l *redlock.Locker) {
		held, err := l.TryAcquire(t.Context(), "held", time.Hour)
		require.NoError(t, err)
		silent := s.Sentinels[1:]
		for _, v := range silent {
			v.Crash()
		}
		time.Sleep(2*time.Second + time.Millisecond)
		renewErr := held.Renew(t.Context(), time.Hour)
		_, acquireErr := l.TryAcquire(t.Context(), "free", time.Hour)
		for _, err := range []error{renewErr, acquireErr} {
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
			require.ErrorContains(t, err, silent[0].Addr)
			require.ErrorContains(t, err, silent[1].Addr)
		}

		dials, commands := s.Dials.Load(), s.Commands.Load()
		time.Sleep(time.Minute)
		t.Logf("a minute of the outage: %d dials, %d commands", s.Dials.Load()-dials, s.Commands.Load()-commands)

		silent[0].Boot(true)
		time.Sleep(settle)
		require.NoError(t, held.Renew(t.Context(), time.Hour))
		require.NoError(t, useFreeKeys(s, l))
	}, redlock.WithRestartGuard(redlock.GuardOff))
}

func TestLockOutlivesAnOutageOfAllSentinelsForHalfItsTTLButNotALongerOne(t *testing.T) {
	const ttl = 8 * time.Second
	for outage, isLost := range map[time.Duration]bool{ttl / 2: false, ttl + 2*time.Second: true} {
		for phase := time.Duration(0); phase < ttl/2; phase += 250 * time.Millisecond { // of the renewals
			withSentinelURL(t, func(t *testing.T, s *site, l *redlock.Locker) {
				held, err := l.TryAcquire(t.Context(), "held", ttl, redlock.AutoRenew())
				require.NoError(t, err)
				time.Sleep(ttl + phase)
				for _, v := range s.Sentinels {
					v.Crash()
				}
				time.Sleep(outage)
				for _, v := range s.Sentinels {
					v.Boot(true)
				}
				time.Sleep(ttl)
				require.Equal(t, isLost, held.Err() != nil, "an outage of %v after %v: %v", outage, phase, held.Err())
			})
		}
	}
}

func TestAHoldThatNobodyHasChosenOutlastsTheLagOfOtherSentinelsAfterAPause(t *testing.T) {
	withSentinelURL(t, func(t *testing.T, s *site, _ *redlock.Locker) {
		primary := s.Primaries()[0]
		primary.Crash()
		primary.Boot(false)
		l, _ := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s, redlock.WithLogger(slog.New(slog.DiscardHandler)))
		for _, want := range []time.Duration{6 * time.Second, time.Second} {
			k, err := l.TryAcquire(t.Context(), "tick", 5*time.Second, redlock.MinHold(time.Second),
				seam.HoldAfterPause.(redlock.AcquireOption))
			require.NoError(t, err)
			require.Equal(t, want, seam.LeaseOf(k).MinHold())
			time.Sleep(6 * time.Second)
		}
	})
}

// The former primary is back as a replica, and has not got the keys yet, while the Sentinels still name it.
func TestAReplicaShowsThatALockWasLostOnlyByAnotherToken(t *testing.T) {
	for stored, want := range map[string]error{"": redlock.ErrNoQuorum, "rival": redlock.ErrLost} {
		withSentinelURL(t, func(t *testing.T, s *site, l *redlock.Locker) {
			k, sh := s.w.Hold(l, "held", time.Hour), s.Shards[0]
			s.Replicate(sh)
			s.Promote(sh)
			sh.Replica.Crash()
			s.Demote(sh, true)
			sh.Replica.Boot(false)
			if stored != "" {
				require.NoError(t, sh.Replica.Server().Set("held", stored))
			}
			time.Sleep(time.Second)
			require.ErrorIs(t, k.Release(t.Context()), want)
		})
	}
}

func TestAReplicaAmongThreeNodesGathersNoDebts(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Independent, 3)
		s.Locked(func() { s.Shards[0].Primary.Role = fakesite.Replica })
		l, _ := setUp{kind: fakesite.Independent, byURL: true}.open(s)
		for i := range 100 {
			require.NoError(t, w.Hold(l, fmt.Sprint("key", i), time.Hour).Release(t.Context()))
			time.Sleep(10 * time.Millisecond)
		}
		require.Zero(t, l.Stats().Nodes[0].Debts)
	})
}

func TestANewLockerTakesNoKeyFromAPrimaryThatOneSentinelHasJustReplaced(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.SentinelSet, 1)
		s.Promote(s.Shards[0])
		s.Tell(s.Sentinels[0])
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)

		time.Sleep(5 * time.Second) // a Sentinel that stays alone with its opinion must not stop new Lockers for good
		require.NoError(t, tryAsNewJob(t, s))
	})
}
