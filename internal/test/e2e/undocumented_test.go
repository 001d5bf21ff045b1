package e2e

import (
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/test/redistest"
	"github.com/redlock-go/redlock/internal/wire"
)

// The library leans on these habits of go-redis and of the servers, which their documentation does not promise. Each
// test shows one of them without the library, and names the code that must change if it fails.

func pipelined(t *testing.T, client redis.UniversalClient, cmd redis.Cmder) error {
	_, err := client.Pipelined(t.Context(), func(p redis.Pipeliner) error { return p.Process(t.Context(), cmd) })
	return err
}

// See unanswered in package node.
func TestUndocumentedOnlyAReplyReplacesTheValueOfACommand(t *testing.T) {
	t.Parallel()
	addr := redistest.ForTest(t, 1)[0].Addr()
	for db, want := range map[int]any{0: nil, 9999: "unanswered"} {
		client := newClient(func() redis.UniversalClient { return redis.NewClient(&redis.Options{Addr: addr, DB: db}) })
		cmd := redis.NewCmd(t.Context(), "nonsense")
		cmd.SetVal("unanswered")
		require.Error(t, pipelined(t, client.connect(t), cmd))
		require.Equal(t, want, cmd.Val(), "database %d", db)
	}
}

type sentOnce struct{ *redis.Cmd }

func (sentOnce) NoRetry() bool { return true }

// See command in package node.
func TestUndocumentedAPipelineAsksAnyCommandWhetherToRepeatIt(t *testing.T) {
	t.Parallel()
	var sent atomic.Int32
	relay := redistest.RelayForTest(t, func(command []string) redistest.Verdict {
		return redistest.Verdict{HangUp: command[0] == "set" && sent.Add(1) > 0}
	})
	options := &redis.Options{Addr: redistest.ForTest(t, 1)[0].Addr(), Dialer: relay.Dial}
	client := newClient(func() redis.UniversalClient { return redis.NewClient(options) }).connect(t)
	require.Error(t, pipelined(t, client, &sentOnce{redis.NewCmd(t.Context(), "set", "key", 1)}))
	require.EqualValues(t, 1, sent.Load())
}

// See failoverAddr in package nodeset.
func TestUndocumentedAFailoverClientHasAFixedAddress(t *testing.T) {
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "locks", SentinelAddrs: []string{"127.0.0.1:1"}})
	require.Equal(t, "FailoverClient", client.Options().Addr)
	require.NoError(t, client.Close())
}

// See refuses in package wire.
func TestUndocumentedAServerChecksTheRightToACommandBeforeThatToItsKey(t *testing.T) {
	t.Parallel()
	s := redistest.ForTest(t, 1)[0]
	for right, deniesKey := range map[string]bool{"+eval": true, "-eval": false} {
		require.NoError(t, plainClient(t, s).Do(t.Context(), "acl", "setuser", "u", "on", ">p", "+@all", right).Err())
		conn := plainClient(t, s).Conn()
		require.NoError(t, conn.AuthACL(t.Context(), "u", "p").Err())
		err := conn.Eval(t.Context(), "return 0", []string{"key"}).Err()
		require.ErrorContains(t, err, "NOPERM")
		require.Equal(t, deniesKey, wire.DeniesKey(err), err)
		require.NoError(t, conn.Close())
	}
}
