package round

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/wire"
)

func TestGrantDoesNotStandAfterARestart(t *testing.T) {
	inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
		restart := func(i int) {
			now := o.nodes.Now()
			o.nodes.Guard.Met(i, wire.ReadInfo(fmt.Sprint("run_id:run", i)), now, now)
		}
		restart(0) // before its call departs
		o.vote(0, Granted)
		o.vote(1, Granted)
		require.True(t, r.Stands(true))

		restart(1)
		require.False(t, r.IsStale(0))
		require.True(t, r.IsStale(1))
		require.False(t, r.Stands(true))
	})
}

func TestGrantOfAnOpaqueNodeStandsOnlyIfItIsTrusted(t *testing.T) {
	for opaque, stands := range []bool{false, false, true} { // node 2 does not vote
		inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
			o.vote(0, Granted)
			o.vote(1, Granted)
			require.True(t, r.Stands(true))
			require.Equal(t, stands, r.Stands(false))
		}, opaque)
	}
}

func TestRoundIsWorthRepeatingOnlyIfTheNextOneMayWin(t *testing.T) {
	for name, c := range map[string]struct {
		votes []Vote
		cause error
		want  bool
	}{
		"won":       {[]Vote{Retry, Granted, Granted}, nil, false},
		"blocked":   {[]Vote{Retry, Refused, Refused}, nil, false},
		"failed":    {[]Vote{Failed, Failed, Granted}, nil, false},
		"cut off":   {[]Vote{Retry, Refused, Granted}, nil, true},
		"stale":     {[]Vote{Granted, Granted}, ErrStale, true},
		"overruled": {[]Vote{Retry, Refused, Granted}, errReason, false},
	} {
		inRound(t, 3, func(t *testing.T, o *owner, r *Round) {
			for i, v := range c.votes {
				o.vote(i, v)
			}
			r.Close(o.deadline(time.Second))
			if c.cause != nil {
				r.Overrule(c.cause)
			}
			require.Equal(t, c.want, r.IsWorthRepeating(), name)
		})
	}
}
