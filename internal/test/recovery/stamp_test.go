package recovery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

const (
	stampedTTL   = 2 * time.Minute
	stampedPause = stampedTTL + time.Minute
)

// tryAsNewJob takes a free key and releases it, like a process that runs a short job.
func tryAsNewJob(t *testing.T, s *site) error {
	l, closeAll := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s)
	defer closeAll()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second) // so that it waits for no pause
	defer cancel()
	k, err := l.TryAcquire(ctx, "job", stampedTTL)
	if err != nil {
		return err
	}
	return k.Release(t.Context())
}

func (s *site) resetSentinels() {
	for _, v := range s.Sentinels {
		v.Reset(0)
	}
}

func stampsOn(v *fakesite.Server) (keys []string) {
	for _, key := range v.Server().Keys() {
		if strings.HasPrefix(key, "redlock-greeting-failover-") {
			keys = append(keys, key)
		}
	}
	return keys
}

// afterAStampedFailover runs test once the pause of a failover is over, in which a job was refused.
func afterAStampedFailover(t *testing.T, test func(t *testing.T, s *site, primary *fakesite.Server)) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.SentinelSet, 1)
		s.promote(s.Shards[0], false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		time.Sleep(stampedPause)
		require.NoError(t, tryAsNewJob(t, s))
		test(t, s, s.Shards[0].Primary)
	})
}

// failOverAndBack is what the Sentinels tell if they have left the primary and returned to it, and it has noticed nothing.
func (s *site) failOverAndBack() {
	s.Locked(func() {
		s.Epoch += 2
		s.Shards[0].Primary.Promotions++
	})
	s.Tell(s.Sentinels...)
}

func TestAnOldStampEndsNoPauseIfOneOfItsNumbersRecurs(t *testing.T) {
	for name, forget := range map[string]func(s *site, primary *fakesite.Server){
		"the Sentinels lost their files": func(s *site, _ *fakesite.Server) { s.Epoch -= 2 },
		"CONFIG RESETSTAT":               func(_ *site, primary *fakesite.Server) { primary.Promotions-- },
	} {
		t.Run(name, func(t *testing.T) {
			afterAStampedFailover(t, func(t *testing.T, s *site, primary *fakesite.Server) {
				s.failOverAndBack()
				s.Locked(func() { forget(s, primary) })
				s.Tell(s.Sentinels...)
				require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
			})
		})
	}
}

func TestAResetOfTheSentinelsBringsNoPauseBack(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *fakesite.Server) {
		for range 3 {
			s.resetSentinels()
			require.NoError(t, tryAsNewJob(t, s))
		}
		require.Len(t, stampsOn(primary), 1)
	})
}

func TestAFailoverBackToAServerThatWasNeverDemotedKeepsItsPause(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, _ *fakesite.Server) {
		s.failOverAndBack()
		for range stampedTTL / (10 * time.Second) {
			require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
			s.resetSentinels()
			time.Sleep(10 * time.Second)
		}
		time.Sleep(stampedPause - stampedTTL)
		require.NoError(t, tryAsNewJob(t, s))
	})
}

func TestAStampWhoseTTLWasChangedEndsNoPause(t *testing.T) {
	for name, ttl := range map[string]time.Duration{"capped": 24 * time.Hour, "removed": 0, "raised": 20 * 365 * 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			afterAStampedFailover(t, func(t *testing.T, s *site, primary *fakesite.Server) {
				s.failOverAndBack() // so that the server's record is old
				require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
				require.Len(t, stampsOn(primary), 2)
				for _, key := range stampsOn(primary) {
					primary.Server().Del(key)
					require.NoError(t, primary.Server().Set(key, ""))
					if ttl > 0 {
						primary.Server().SetTTL(key, ttl)
					}
				}
				require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
			})
		})
	}
}

func TestAStampDatesNoFailoverBeforeTheServersRecord(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.SentinelSet, 1)
		time.Sleep(2 * stampedPause)
		s.promote(s.Shards[0], false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		primary := s.Shards[0].Primary
		key := stampsOn(primary)[0]
		primary.Server().SetTTL(key, primary.Server().TTL(key)-stampedPause)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
	})
}

func TestAStampInTheFormatOfTheManualIsRead(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *fakesite.Server) {
		s.failOverAndBack()
		key := fmt.Sprintf("redlock-greeting-failover-%.8s-3-2", primary.History)
		require.NoError(t, primary.Server().Set(key, ""))
		primary.Server().SetTTL(key, 3650*24*time.Hour)
		time.Sleep(stampedPause)
		s.resetSentinels()
		require.NoError(t, tryAsNewJob(t, s))
	})
}

func TestNoStampIsStoredWithoutAFailoverOrByACallThatIsGranted(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.SentinelSet, 1)
		sh := s.Shards[0]
		sh.Primary.Crash()
		sh.Primary.Boot(false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		require.Empty(t, stampsOn(sh.Primary))

		s.promote(sh, false)
		time.Sleep(stampedPause)
		require.NoError(t, tryAsNewJob(t, s))
		require.Empty(t, stampsOn(sh.Primary))
	})
}

func TestADistantJobReadsTheStampInTime(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *fakesite.Server) {
		s.resetSentinels()
		l, _ := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s)
		time.Sleep(time.Second)
		primary.Delay(world.DefaultNodeTimeout * 2 / 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := l.TryAcquire(ctx, "job", stampedTTL)
		require.NoError(t, err)
	})
}
