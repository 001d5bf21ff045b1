package lease_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/test/world"
)

func asQuorumError(t *testing.T, err error) (e *redlock.QuorumError) {
	t.Helper()
	require.ErrorAs(t, err, &e)
	return e
}

func TestTheClassOfAQuorumErrorIsThatOfItsOperation(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		table := tableOf(w.Open())
		for op, blocked := range map[lease.Op]error{
			lease.OpAcquire: redlock.ErrHeld, lease.OpRenew: redlock.ErrLost, lease.OpRelease: redlock.ErrLost,
		} {
			for votes, want := range map[string]error{
				"rr": blocked, "ff": redlock.ErrNoQuorum, "rfg": redlock.ErrNoQuorum, "rfr": blocked,
			} {
				r, failure := lease.VoteOn(table, op, votes)
				r.Close(nodeset.Deadline{})
				e := asQuorumError(t, failure())
				for _, class := range []error{redlock.ErrHeld, redlock.ErrLost, redlock.ErrNoQuorum} {
					require.Equal(t, class == want, errors.Is(e, class), "%s of %s is %v", op, votes, class)
				}
				require.Equal(t, string(op), e.Op)
				require.Equal(t, []string{"orders"}, e.Keys)
				require.Equal(t, 2, e.Quorum)
				require.Equal(t, time.Second, e.TTL)
				require.Len(t, e.Nodes, 3)
				for i, n := range e.Nodes {
					require.Equal(t, w.Nodes[i].Addr, n.Node)
				}
			}
		}
	})
}

func TestTheErrorOfARoundHasTheSameClassInEveryOrderOfItsVotes(t *testing.T) {
	const nodes = 5
	world.Run(t, nodes, func(t *testing.T, w *world.World) {
		table := tableOf(w.Open())
		var play func(votes string)
		play = func(votes string) {
			if len(votes) < nodes {
				for _, v := range "grf" {
					play(votes + string(v))
				}
				return
			}
			r, failure := lease.VoteOn(table, lease.OpAcquire, votes)
			grants := strings.Count(votes, "g")
			atBest := grants + strings.Count(votes, "f")
			require.True(t, r.Tally().Decided(), votes)
			require.Equal(t, 2*grants > nodes, r.Tally().Won(), votes)
			switch {
			case 2*atBest <= nodes:
				require.ErrorIs(t, failure(), redlock.ErrHeld, votes)
			case 2*grants <= nodes:
				require.ErrorIs(t, failure(), redlock.ErrNoQuorum, votes)
				require.NotErrorIs(t, failure(), redlock.ErrHeld, votes)
			}
		}
		play("")
	})
}

// The next two tests show what users get for the rounds of their namesakes in package round.

func TestNodesThatAreSilentAtTheTimeoutHaveFailed(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		r, failure := lease.VoteOn(tableOf(w.Open()), lease.OpAcquire, "g")
		r.Close(nodeset.Deadline{Timeout: 200 * time.Millisecond})
		e := asQuorumError(t, failure())
		require.ErrorIs(t, e, redlock.ErrNoQuorum)
		require.Equal(t, []int{1, 0, 2}, []int{e.Granted, e.Refused, e.Failed})
		require.NoError(t, e.Nodes[0].Err)
		require.EqualError(t, e.Nodes[1].Err, "no answer within 200ms")
	})
}

func TestTheEndOfCtxEndsARoundWithoutAVote(t *testing.T) {
	world.Run(t, 3, func(t *testing.T, w *world.World) {
		r, failure := lease.VoteOn(tableOf(w.Open()), lease.OpRenew, "r")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		r.Run(ctx, nodeset.Deadline{At: time.Minute, Timeout: time.Minute})
		e := asQuorumError(t, failure())
		require.ErrorIs(t, e, context.Canceled)
		require.ErrorIs(t, e, redlock.ErrNoQuorum)
		require.NotErrorIs(t, e, redlock.ErrLost)
		require.Equal(t, []int{0, 1, 0}, []int{e.Granted, e.Refused, e.Failed})
		require.Equal(t, round.ErrNotHeard, e.Nodes[1].Err)
	})
}
