package lease

import (
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestRealServersARefusalNamesTheTokenInTheWay(t *testing.T) {
	server := redistest.ForTest(t, 1)[0]
	c := redis.NewClient(&redis.Options{Addr: server.Addr(), MaxRetries: -1})
	defer func() { _ = c.Close() }()
	require.NoError(t, c.ScriptLoad(t.Context(), Scripts.Acquire.Body).Err())
	require.NoError(t, c.Set(t.Context(), "held", "me/y", 10*time.Second).Err())
	require.NoError(t, c.Set(t.Context(), "foreign", "theirs \xff", 0).Err())
	require.NoError(t, c.Set(t.Context(), "long", strings.Repeat("x", 5000), 0).Err())
	require.NoError(t, c.LPush(t.Context(), "list", "x").Err())
	for key, want := range map[string]string{
		"held": "me/y", "foreign": "theirs \xff", "long": strings.Repeat("x", 1024), "list": "",
	} {
		for _, keys := range [][]any{{key}, {"free", key}} {
			args := wire.AcquireArgs(Scripts.Acquire, keys, "me/x", time.Second, "", 0, wire.Listing{})
			reply, err := c.Do(t.Context(), args...).Result()
			require.NoError(t, err)
			v, ok := wire.Of(reply)
			require.True(t, ok, "%v", reply)
			a := acquireCmd.answerTo(&node.Answer{Reply: v}, len(keys))
			require.Equal(t, []any{round.Refused, want, len(keys) - 1}, []any{a.vote, a.Holder, a.Blocked})
		}
	}
}

// The node tells of a third key where the lock has two.
func TestAReplyWithAnIndexThatNoKeyHasIsAFailure(t *testing.T) {
	for index, vote := range map[int64]round.Vote{
		1: round.Refused, 2: round.Refused,
		0: round.Failed, 3: round.Failed, 99: round.Failed, -1: round.Failed, 1 << 40: round.Failed,
	} {
		reply, _ := wire.Of([]any{int64(0), index, int64(5), "me/x", "", int64(-2), int64(0)})
		got := acquireCmd.answerTo(&node.Answer{Reply: reply}, 2)
		require.Equal(t, vote, got.vote)
		if vote == round.Refused {
			require.EqualValues(t, index-1, got.Blocked)
		} else {
			require.ErrorContains(t, got.err, "unexpected reply")
		}
	}
}

func TestVotesThatNodesForgotAreNoHolder(t *testing.T) {
	InWorld(t, 3, func(t *testing.T, w *World) {
		x := deafRound(w.Open(), confirmCmd)
		for i := range w.Nodes {
			x.kind.Answer(callTo(i), answerWith([]any{int64(3)})) // the key is missing
		}
		require.ErrorIs(t, x.lease.userError(x.failure()), ErrNoQuorum)
	})
}
