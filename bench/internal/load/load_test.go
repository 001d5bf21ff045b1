package load

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/result"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestKeysAreSharedOnlyWhereTheyAreFewerThanCallers(t *testing.T) {
	require.Equal(t, [][]string{{"p:0"}, {"p:1"}, {"p:2"}}, assignKeys("p", 3, 3))
	require.Equal(t, [][]string{{"p:0", "p:2", "p:4"}, {"p:1", "p:3"}}, assignKeys("p", 5, 2))
	require.Equal(t, [][]string{{"p:0"}, {"p:1"}, {"p:0"}}, assignKeys("p", 2, 3))
}

func TestEachCallerHasAKeyOnEachShardAndBeginsOnAnother(t *testing.T) {
	require.Equal(t, [][]string{{"p:{a}:0", "p:{b}:0"}, {"p:{b}:1", "p:{a}:1"}}, spreadKeys("p", []string{"{a}", "{b}"}, 2))
}

func TestOnlyANodeThatAnswersPingsRefusesLocks(t *testing.T) {
	readonly, refused := errors.New("READONLY"), errors.New("connection refused")
	l := &Load{nodes: []redlock.NodeStats{{Up: true}, {Err: readonly}, {Err: refused}}}
	answered := result.Latencies{Count: 5}
	nodes := []result.Node{{Ping: answered}, {Ping: answered}, {Failures: 5}}
	l.addRefusals(nodes)
	require.Equal(t, []string{"", "READONLY", ""}, []string{nodes[0].Refuses, nodes[1].Refuses, nodes[2].Refuses})
}
