package result_test

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func TestFloorIsTheLastNodeAQuorumWaitsFor(t *testing.T) {
	acquired := result.Latencies{Count: 1, P50: 450}
	nodes := resulttest.Sample().Nodes
	require.Equal(t, &result.Floor{Node: "a:1", P50: 300, Over: 150, Ratio: 1.5}, result.FloorOf(nodes, 3, acquired), "the third of 100, 200, 300, 400")
	require.Equal(t, &result.Floor{Node: "b:1", P50: 100, Over: 350, Ratio: 4.5}, result.FloorOf(nodes, 1, acquired))
	require.Nil(t, result.FloorOf(nodes, 5, acquired), "four nodes answered")
	require.Nil(t, result.FloorOf(nodes, 3, result.Latencies{}), "nothing to compare")
}

func TestMostFrequentAcquireFailureSpeaksForTheRun(t *testing.T) {
	r := resulttest.Sample()
	r.Failures = append(r.Failures,
		result.Failed{Operation: "acquire", Class: "no quorum", Latencies: result.Latencies{Count: 9}, Example: "many"},
		result.Failed{Operation: "renew", Class: "lost", Latencies: result.Latencies{Count: 99}, Example: "not an acquire"})
	require.Equal(t, "many", r.FirstFailure().Example)
	require.Equal(t, 4, r.Answering())
}

func TestJSONHasTheDocumentedShape(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, result.WriteJSON(&b, resulttest.Sample()))
	var document map[string]any
	require.NoError(t, json.Unmarshal(b.Bytes(), &document))
	for _, field := range []string{"tool", "format", "started", "partial", "inputs", "environment", "quorum", "measured_ms",
		"results", "failures", "nodes", "floor", "notes"} {
		require.Contains(t, document, field)
	}
	first := document["results"].([]any)[0].(map[string]any)
	for _, field := range []string{"operation", "count", "per_second", "p50_us", "p90_us", "p99_us", "p999_us", "max_us"} {
		require.Contains(t, first, field)
	}
	failure := document["failures"].([]any)[0].(map[string]any)
	require.Equal(t, "held", failure["class"])
	require.EqualValues(t, 3, failure["count"])
	require.Equal(t, `redlock: acquire "k": the key is held`, failure["example"])
	require.EqualValues(t, 300, document["floor"].(map[string]any)["p50_us"])
	ping := document["nodes"].([]any)[0].(map[string]any)["ping"].(map[string]any)
	require.EqualValues(t, 300, ping["p50_us"])
}
