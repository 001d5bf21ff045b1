package lease

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRoundIsNotRepeatedAfterItsDeadline(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		e, by := queuedRenewal(l), l.nodes.Deadline(l.nodes.Now(), time.Millisecond)
		e.round.Overrule(round.ErrStale)
		require.True(t, e.shouldRepeat(by))
		time.Sleep(time.Millisecond)
		require.False(t, e.shouldRepeat(by))
	})
}

func TestQueuedCallsEndWithATimeoutOrTheNextRound(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l := w.Hold("orders", time.Minute)
		e := queuedRenewal(l)
		l.mu.Lock()
		e.round.Close(nodeset.Deadline{})
		l.mu.Unlock()
		require.False(t, e.depart(0))

		l, a := sentAcquire(t, w.Open())
		l.Rollback(waits)
		require.False(t, a.depart(0))
	})
}

func TestOnlyTheReplyOfTheKnownServerIsAGrant(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		a.Answer(callTo(0), node.Answer{Reply: okAnswer.Reply})
		_, _ = l.nodes.Node(1).Hooks.Met(wire.Identity{RunID: "another"}, l.nodes.Now())
		a.Answer(callTo(1), okAnswer)
		require.Equal(t, 2, a.round.Tally().Failed)
		require.Equal(t, round.Retry, renewCmd.answerTo(&cutOffAnswer, 1).vote)
	})
}

// Only node 0 is known to have the fence 9, so the next holder could get a smaller one from nodes 1 and 2.
func TestAFenceIsNotFinalByTheReplyOfAnUnknownServer(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		l, a := sentAcquire(t, w.Open())
		l.fenced, a.cmd = true, acquireCmd
		a.Answer(callTo(0), answerWith(int64(9)))
		a.Answer(callTo(1), node.Answer{Reply: answerWith(int64(9)).Reply})
		a.Answer(callTo(2), answerWith(int64(5)))
		require.False(t, l.chooseFence(t.Context(), a.fences))
	})
}

func TestVoteThroughAnOpaqueClientCountsOnlyForAMoment(t *testing.T) {
	for nodes, moment := range map[int]time.Duration{1: 500 * time.Millisecond, 2: 10 * time.Millisecond} {
		InWorld(t, nodes, func(t *testing.T, w *World) {
			table := w.OpenHidden()
			time.Sleep(10 * time.Millisecond)
			_, a := sentAcquire(t, table)
			for i := range nodes {
				a.Answer(callTo(i), okAnswer)
			}
			require.True(t, a.stands(a.round.Start().Add(moment)))
			require.False(t, a.stands(a.round.Start().Add(moment+1)))
		})
	}
}

func TestAnswersAfterTheVerdictChangePlacesButNoVotes(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		x := deafRound(w.Open(), setCmd)
		x.answer(0, takenAnswer)
		x.answer(1, takenAnswer)
		require.True(t, x.round.Tally().Decided())
		require.False(t, x.round.Tally().Won())
		before := x.failure()
		require.Equal(t, round.ErrNotHeard, before.Reasons[2])

		x.answer(2, okAnswer)
		require.Equal(t, before.Reasons, x.failure().Reasons)
		require.Equal(t, round.Tally{Nodes: 3, Quorum: 2, Refused: 2}, x.round.Tally())
		require.Equal(t, 1, x.lease.Holders())
	})
}

// Rounds are reused. The race detector makes a pool drop some of them, so the test tries several times.
func TestAnAcquireSharesNoRoundWithTheNextOne(t *testing.T) {
	InWorld(t, 1, func(t *testing.T, w *World) {
		table := w.Open()
		for range 10 {
			_, refused := sentAcquire(t, table)
			refused.Answer(callTo(0), takenAnswer)
			l, granted := sentAcquire(t, table)
			granted.Answer(callTo(0), okAnswer)
			require.False(t, refused.round.Won(), "a refused caller reads the grant of the next acquire")

			require.Nil(t, l.Begin(t.Context(), Grants{operation: &granted.operation}, l.start.Add(time.Minute)))
			_, next := sentAcquire(t, table)
			_ = l.Release(t.Context(), l.nodes.Now()) // the node never had the token
			next.Answer(callTo(0), okAnswer)
			require.True(t, next.round.Won(), "the end of a lock cancels the next acquire")
		}
	})
}
