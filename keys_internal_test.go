package redlock

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

func TestErrorsShortenLongKeysAndLongLists(t *testing.T) {
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i)
	}
	e := &QuorumError{Op: "acquire", Keys: keys, Quorum: 2, class: ErrHeld}
	require.Less(t, len(e.Error()), 200)
}

// The node tells of a third key where the lock has two.
func TestAReplyWithAnIndexThatNoKeyHasIsAFailure(t *testing.T) {
	for index, vote := range map[int64]vote{1: refused, 2: refused, 0: failed, 3: failed, 99: failed, -1: failed, 1 << 40: failed} {
		reply, _ := wire.Of([]any{int64(0), index, int64(5), "", "me/x"})
		got := acquireCmd.answerTo(&remote.Answer{Reply: reply}, 2)
		require.Equal(t, vote, got.vote)
		if vote == refused {
			require.EqualValues(t, index-1, got.Blocked)
		} else {
			require.ErrorContains(t, got.err, "unexpected reply")
		}
	}
}
