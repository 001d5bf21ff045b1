package load

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestTheWaitLastsAsAnnouncedAndUntilTheLastNodeVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := redlocktest.Nodes(t, 3)
		nodes[:2].Restart()
		time.Sleep(900 * time.Millisecond)
		nodes[2:].Restart()
		time.Sleep(2500 * time.Millisecond) // now their uptimes are a whole second apart

		var announced []time.Duration
		p := &guardPause{tell: func(wait time.Duration) { announced = append(announced, wait) }}
		options := []redlock.Option{p.announcement(), redlock.WithTrace(&redlock.Trace{VoteWithheld: p.onWithheld})}
		lockers := []*redlock.Locker{nodes.Locker(options...), nodes.Locker(options...)}
		s, begin := settings.Settings{TTL: 10 * time.Second}, time.Now()
		require.NoError(t, p.await(t.Context(), lockers, s))
		require.Len(t, announced, 1)
		require.InDelta(t, announced[0].Seconds(), time.Since(begin).Seconds(), 0.1)

		p.metYoung.Store(false)
		lock, err := lockers[0].TryAcquire(t.Context(), "k", s.TTL)
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond) // for the vote after the quorum's
		require.False(t, p.metYoung.Load(), "a vote was withheld after the wait")
		require.Equal(t, 3, lock.Nodes())
		require.NoError(t, lock.Release(t.Context()))
	})
}
