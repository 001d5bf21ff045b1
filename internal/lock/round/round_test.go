package round

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

func TestRoundIsClosedAtItsQuorum(t *testing.T) {
	inRound(t, 1, func(t *testing.T, o *owner, r *Round) {
		o.vote(0, Granted)
		r.Cancel(context.Canceled)
		require.True(t, r.Won())
	})
}

func TestAnswersAfterTheVerdictAreNotCounted(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		r.SendAll()
		require.True(t, o.vote(0, Refused))
		require.True(t, o.vote(1, Refused))
		r.Close(o.deadline(time.Second))
		require.Equal(t, ErrNotHeard, r.Reason(2))
		require.False(t, r.IsComplete())

		require.False(t, o.vote(2, Granted))
		require.Equal(t, ErrNotHeard, r.Reason(2))
		require.Equal(t, Tally{Nodes: 3, Quorum: 2, Refused: 2}, r.Tally())
		require.True(t, r.IsComplete())
	})
}

func TestNodesThatAreSilentAtTheTimeoutHaveFailed(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		r.SendAll()
		o.vote(0, Granted)
		r.Close(nodeset.Deadline{Timeout: 200 * time.Millisecond})
		require.Equal(t, Tally{Nodes: 3, Quorum: 2, Granted: 1, Failed: 2}, r.Tally())
		require.NoError(t, r.Reason(0))
		require.EqualError(t, r.Reason(1), "no answer within 200ms")
	})
}

func TestNodeThatWasNotAskedHasNotFailed(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		r.Send(0)
		r.Close(o.deadline(time.Second))
		require.Equal(t, Tally{Nodes: 3, Quorum: 2, Failed: 1}, r.Tally())
		require.Equal(t, ErrNotAsked, r.Reason(1))
	})
}

func TestEachNodeIsAskedOnceUnlessItIsSkipped(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		r.Skip(0, Refused, errReason)
		r.Send(1)
		r.SendAll()
		require.Equal(t, []int{0, 1, 1}, o.queued())
		require.Equal(t, Tally{Nodes: 3, Quorum: 2, Refused: 1}, r.Tally())
		require.Equal(t, errReason, r.Reason(0))

		o.vote(1, Granted)
		o.vote(2, Granted)
		require.True(t, r.IsComplete(), "a skipped call needs no answer")
	})
}

func TestCallThatANodeDoesNotTakeIsAnswered(t *testing.T) {
	inRound(t, 1, func(t *testing.T, o *owner, r *Round) {
		o.nodes.Node(0).Stop()
		r.Send(0)
		require.Equal(t, nodeset.ErrClosed, r.Reason(0))
		require.True(t, r.IsComplete())
	})
}

// ends are the ways in which a round is withdrawn.
var ends = map[string]func(*Round){
	"Withdraw": (*Round).Withdraw,
	"Cancel":   func(r *Round) { r.Cancel(context.Canceled) },
	"Close":    func(r *Round) { r.Close(nodeset.Deadline{}) },
}

func TestNoCallDepartsOnceTheRoundIsWithdrawn(t *testing.T) {
	for name, end := range ends {
		inRound(t, 3, func(t *testing.T, _ *owner, r *Round) {
			require.True(t, r.Depart(0))
			end(r)
			require.False(t, r.Depart(1), name)
			require.True(t, r.HasDeparted(0), name)
			require.False(t, r.HasDeparted(1), name)
		})
	}
}

func TestCallsOfAWonRoundStillDepart(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		o.vote(0, Granted)
		o.vote(1, Granted)
		r.Close(o.deadline(time.Second))
		require.True(t, r.Depart(2))
	})
}

func TestQueuedCallsAreDroppedUnlessTheyMustArrive(t *testing.T) {
	for name, end := range ends {
		for _, mustArrive := range []bool{false, true} {
			inRound(t, 1, func(t *testing.T, o *owner, r *Round) {
				o.begin(mustArrive)
				r.SendAll()
				end(r)
				require.Equal(t, mustArrive, r.Depart(0), name)

				for _, n := range o.nodes.All() {
					o.nodes.Workers.Go(n.Run) // the worker cannot connect, and tells that to each call that it finds
				}
				time.Sleep(5 * time.Second)
				o.mu.Lock()
				defer o.mu.Unlock()
				require.Equal(t, mustArrive, r.IsComplete(), name)
			})
		}
	}
}

func TestOverruledRoundIsLostAndKeepsItsVotes(t *testing.T) {
	inRound(t, 1, func(t *testing.T, o *owner, r *Round) {
		o.vote(0, Granted)
		r.Overrule(errReason)
		require.False(t, r.Won())
		require.Equal(t, errReason, r.Cause())
		require.True(t, r.Tally().Won())
	})
}
