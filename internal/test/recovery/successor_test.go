package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
	"github.com/redlock-go/redlock/internal/test/world"
)

// These tests are about a holder that finds another token on the successor of its server.

// afterMeetingARival runs test when a holder whose Sentinels have lagged for a TTL has met a rival on the successor, who is gone.
func afterMeetingARival(t *testing.T, test func(t *testing.T, stray *redlock.Lock)) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		const ttl = 4 * time.Second
		s := newSite(w, fakesite.SentinelSet, 1)
		l, _ := setUp{kind: fakesite.SentinelSet, byURL: true}.open(s)
		sh := s.Shards[0]
		s.Promote(sh)
		recorder := w.OpenAt([]world.Endpoint{{Addr: sh.Primary.Addr, Dial: s.Dial}})
		require.NoError(t, recorder.Ping(t.Context()))
		time.Sleep(2 * ttl)
		stray, rival := w.Hold(l, "job", ttl), w.Hold(recorder, "job", ttl)

		s.Tell(s.Sentinels...)
		time.Sleep(10 * time.Millisecond) // the holder has found the rival's token, and not yet the date of the failover
		require.NoError(t, rival.Release(t.Context()))
		test(t, stray)
	})
}

func TestAHolderWhoseSentinelHasLaggedForATTLLosesItsLockToARivalOnTheSuccessor(t *testing.T) {
	afterMeetingARival(t, func(t *testing.T, stray *redlock.Lock) {
		time.Sleep(2 * time.Second)
		require.ErrorIs(t, stray.Err(), redlock.ErrLost)
	})
	afterMeetingARival(t, func(t *testing.T, stray *redlock.Lock) {
		time.Sleep(time.Second)
		require.ErrorIs(t, stray.Release(t.Context()), redlock.ErrLost)
	})
}

func TestAStaleTokenThatALockHasOutlastedIsNoRivalWhenAShardJoinsLater(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		s := newSite(w, fakesite.Cluster, 3)
		key, sh, spare := fakesite.KeyIn(0, "job"), s.Shards[0], s.AddShard()
		time.Sleep(time.Minute)
		l, _ := setUp{kind: fakesite.Cluster, byURL: true}.open(s)
		k := w.Hold(l, key, 30*time.Second, redlock.AutoRenew())
		require.NoError(t, sh.Replica.Server().Set(key, "former/holder"))
		s.Promote(sh)
		sh.Replica.Crash()
		time.Sleep(300 * time.Millisecond)
		sh.Primary.Server().Del(key)
		time.Sleep(time.Minute)

		s.BeginMove(fakesite.Ranges-1, spare)
		s.EndMove(fakesite.Ranges - 1)
		time.Sleep(time.Minute)
		require.NoError(t, k.Release(t.Context()))
	})
}

func TestARenewalOnAQuorumClearsASuccessorThatHasHadARival(t *testing.T) {
	world.Run(t, 0, func(t *testing.T, w *world.World) {
		const ttl = 10 * time.Second
		s := newSite(w, fakesite.Independent, 3)
		l, _ := setUp{kind: fakesite.Independent, byURL: true}.open(s)
		k := w.Hold(l, "job", ttl, redlock.AutoRenew())
		for _, sh := range s.Shards[:2] {
			s.Promote(sh)
			require.NoError(t, w.OpenAt([]world.Endpoint{{Addr: sh.Primary.Addr, Dial: s.Dial}}).Ping(t.Context())) // stores the date
			time.Sleep(2 * ttl)
			require.NoError(t, sh.Primary.Server().Set("job", "other/token"))
			s.leadAway(sh)
			sh.Replica.Crash()
			time.Sleep(ttl / 2)
			sh.Primary.Server().Del("job")
			time.Sleep(time.Minute)
		}
		require.NoError(t, k.Release(t.Context()))
	})
}
