package recovery

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/world"
)

const (
	stampedTTL   = 2 * time.Minute
	stampedPause = stampedTTL + time.Minute
)

// tryAsNewJob takes a free key and releases it, like a process that runs a short job.
func tryAsNewJob(t *testing.T, s *site) error {
	l, closeAll := setUp{kind: sentinelSet, byURL: true}.open(s)
	defer closeAll()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second) // so that it waits for no pause
	defer cancel()
	k, err := l.TryAcquire(ctx, "job", stampedTTL)
	if err != nil {
		return err
	}
	return k.Release(t.Context())
}

func (s *site) resetSentinels() { s.locked(func() { s.failedAt = time.Now() }) }

func stampsOn(v *server) (keys []string) {
	for _, key := range v.Server().Keys() {
		if strings.HasPrefix(key, "redlock-greeting-failover-") {
			keys = append(keys, key)
		}
	}
	return keys
}

// afterAStampedFailover runs test once the pause of a failover is over, in which a job was refused.
func afterAStampedFailover(t *testing.T, test func(t *testing.T, s *site, primary *server)) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, sentinelSet, 1)
		s.promote(s.shards[0], false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		time.Sleep(stampedPause)
		require.NoError(t, tryAsNewJob(t, s))
		test(t, s, s.shards[0].primary)
	})
}

// failOverAndBack is what the Sentinels tell if they have left the primary and returned to it, and it has noticed nothing.
func (s *site) failOverAndBack() {
	s.locked(func() {
		s.epoch, s.failedAt = s.epoch+2, time.Now()
		s.shards[0].primary.promotions++
	})
}

func TestAnOldStampEndsNoPauseIfOneOfItsNumbersRecurs(t *testing.T) {
	for name, forget := range map[string]func(s *site, primary *server){
		"the Sentinels lost their files": func(s *site, _ *server) { s.epoch -= 2 },
		"CONFIG RESETSTAT":               func(_ *site, primary *server) { primary.promotions-- },
	} {
		t.Run(name, func(t *testing.T) {
			afterAStampedFailover(t, func(t *testing.T, s *site, primary *server) {
				s.failOverAndBack()
				s.locked(func() { forget(s, primary) })
				require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
			})
		})
	}
}

func TestAResetOfTheSentinelsBringsNoPauseBack(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *server) {
		for range 3 {
			s.resetSentinels()
			require.NoError(t, tryAsNewJob(t, s))
		}
		require.Len(t, stampsOn(primary), 1)
	})
}

func TestAFailoverBackToAServerThatWasNeverDemotedKeepsItsPause(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, _ *server) {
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
			afterAStampedFailover(t, func(t *testing.T, s *site, primary *server) {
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
		s := newSite(w, sentinelSet, 1)
		time.Sleep(2 * stampedPause)
		s.promote(s.shards[0], false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		primary := s.shards[0].primary
		key := stampsOn(primary)[0]
		primary.Server().SetTTL(key, primary.Server().TTL(key)-stampedPause)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
	})
}

func TestAStampInTheFormatOfTheManualIsRead(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *server) {
		s.failOverAndBack()
		key := fmt.Sprintf("redlock-greeting-failover-%.8s-3-1", primary.history)
		require.NoError(t, primary.Server().Set(key, ""))
		primary.Server().SetTTL(key, 3650*24*time.Hour)
		time.Sleep(stampedPause)
		s.resetSentinels()
		require.NoError(t, tryAsNewJob(t, s))
	})
}

func TestNoStampIsStoredWithoutAFailoverOrByACallThatIsGranted(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, sentinelSet, 1)
		sh := s.shards[0]
		sh.primary.Stop()
		sh.primary.start(false)
		require.ErrorIs(t, tryAsNewJob(t, s), redlock.ErrNoQuorum)
		require.Empty(t, stampsOn(sh.primary))

		s.promote(sh, false)
		time.Sleep(stampedPause)
		require.NoError(t, tryAsNewJob(t, s))
		require.Empty(t, stampsOn(sh.primary))
	})
}

func TestADistantJobReadsTheStampInTime(t *testing.T) {
	afterAStampedFailover(t, func(t *testing.T, s *site, primary *server) {
		s.resetSentinels()
		l, _ := setUp{kind: sentinelSet, byURL: true}.open(s)
		time.Sleep(time.Second)
		primary.Delay(world.DefaultNodeTimeout * 2 / 3)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := l.TryAcquire(ctx, "job", stampedTTL)
		require.NoError(t, err)
	})
}
