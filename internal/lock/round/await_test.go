package round

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

func TestTheEndOfCtxEndsARoundWithoutAVote(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		r.SendAll()
		o.vote(0, Refused)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		r.Run(ctx, o.deadline(time.Minute))
		require.Equal(t, context.Canceled, r.Cause())
		require.Equal(t, Tally{Nodes: 3, Quorum: 2, Refused: 1}, r.Tally())
		require.Equal(t, ErrNotHeard, r.Reason(1))
	})
}

func TestCancelWakesTheCaller(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		begin := time.Now()
		time.AfterFunc(time.Millisecond, func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			r.Cancel(errReason)
		})
		r.Run(t.Context(), o.deadline(time.Second))
		require.Equal(t, time.Millisecond, time.Since(begin))
		require.Equal(t, errReason, r.Cause())
	})
}

func TestShutdownCancelsARoundUnlessItMustArrive(t *testing.T) {
	inRound(t, 1, func(t *testing.T, o *owner, r *Round) {
		o.nodes.Shutdown()
		r.Run(t.Context(), o.deadline(time.Second))
		require.Equal(t, nodeset.ErrClosed, r.Cause())

		o.begin(true)
		o.voteAfter(time.Millisecond, 0, Granted)
		r.Run(t.Context(), o.deadline(time.Second))
		require.True(t, r.Won())
	})
}

func TestAwaitVoteWaitsForThatNodeUntilTheDeadline(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		begin, by := time.Now(), o.deadline(time.Second)
		o.voteAfter(time.Millisecond, 0, Refused)
		o.voteAfter(2*time.Millisecond, 1, Refused)
		r.AwaitVote(t.Context(), by, 1)
		require.Equal(t, 2*time.Millisecond, time.Since(begin))

		r.AwaitVote(t.Context(), by, 2)
		require.Equal(t, time.Second, time.Since(begin))
		require.False(t, r.IsClosed())
	})
}

func TestAwaitVerdictLeavesTimeForAnotherRoundOnlyIfOneMayHelp(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		votes []Vote // after 200 ms of 1000; node 2 is silent
		node  int
		want  time.Duration
	}{
		"won":                           {[]Vote{Granted, Granted}, 2, 200 * ms},
		"lost":                          {[]Vote{Refused, Refused}, NoNode, 200 * ms},
		"lost, but a vote is wanted":    {[]Vote{Refused, Refused}, 2, 1000 * ms},
		"undecided":                     {[]Vote{Granted, Failed}, NoNode, 1000 * ms},
		"a slow node has the last word": {[]Vote{Granted, Refused}, NoNode, 1000 * ms},
		"too few replies for a retry":   {[]Vote{Retry}, NoNode, 1000 * ms},
		"a retry may complete a quorum": {[]Vote{Granted, Retry}, NoNode, 200*ms + 800*ms/4},
	} {
		inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
			begin := time.Now()
			for i, v := range c.votes {
				o.voteAfter(200*ms, i, v)
			}
			r.AwaitVerdict(t.Context(), o.deadline(1000*ms), isDecided, c.node)
			require.Equal(t, c.want, time.Since(begin), name)
		})
	}
}
