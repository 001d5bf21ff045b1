package load

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestKeysAreSharedOnlyWhereTheyAreFewerThanCallers(t *testing.T) {
	name := func(n int) string { return "p:" + strconv.Itoa(n) }
	require.Equal(t, [][]string{{"p:0"}, {"p:1"}, {"p:2"}}, assignKeys(name, 3, 3))
	require.Equal(t, [][]string{{"p:0", "p:2", "p:4"}, {"p:1", "p:3"}}, assignKeys(name, 5, 2))
	require.Equal(t, [][]string{{"p:0"}, {"p:1"}, {"p:0"}}, assignKeys(name, 2, 3))
}

func TestEachCallerHasAKeyOnEachShardAndBeginsOnAnother(t *testing.T) {
	require.Equal(t, [][]string{{"p:{a}:0", "p:{b}:0"}, {"p:{b}:1", "p:{a}:1"}}, spreadKeys("p", []string{"{a}", "{b}"}, 2))
}

func TestOnlyANodeThatAnswersPingsRefusesLocks(t *testing.T) {
	readonly, refused := errors.New("READONLY"), errors.New("connection refused")
	late := errors.New("no answer within 200ms")
	l := &Load{nodes: []redlock.NodeStats{{Up: true}, {Err: readonly}, {Err: refused}, {Err: late}, {Err: late}}}
	answered := result.Latencies{Count: 5}
	nodes := []result.Node{{Ping: answered}, {Ping: answered}, {Failures: 5}, {Ping: answered, Usual: result.Latencies{P50: 230e3}}, {Ping: answered}}
	l.addRefusals(nodes, 200*time.Millisecond)
	require.Equal(t, []string{"", "READONLY", ""}, []string{nodes[0].Refuses, nodes[1].Refuses, nodes[2].Refuses})
	require.Empty(t, nodes[3].Refuses, "it is only far away")
	require.NotEmpty(t, nodes[4].Refuses, "it holds up writes")
}
