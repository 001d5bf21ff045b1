package result_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
	"github.com/redlock-go/redlock/bench/internal/show"
)

// Each file in testdata is what bench -json printed at the commit in its name. Users keep such files, so never update them.
func TestStoredResultsAreReadAndCompared(t *testing.T) {
	for file, acquire := range map[string]result.Latencies{
		"93ac58f.json":  {Count: 5310, P50: 33, P90: 71.2, P99: 218.1, P999: 3735.6, Max: 5472.3},
		"f6cdd6f.json":  {Count: 5404, P50: 46.3, P90: 100.4, P99: 165.9, P999: 248.8, Max: 1245.2},
		"6928de78.json": {Count: 24, P50: 995.3, P90: 2228.2, P99: 2981.9, P999: 2981.9, Max: 2981.9},
		"02d1038b.json": {Count: 599, P50: 18.2, P90: 46.6, P99: 704.5, P999: 3145.7, Max: 4390.9},
	} {
		t.Run(file, func(t *testing.T) {
			runs, err := result.Read(filepath.Join("testdata", file))
			require.NoError(t, err)
			require.Len(t, runs, 1)
			stored := runs[0]
			require.Equal(t, acquire, stored.Results[0].Latencies)
			require.Empty(t, stored.Build)
			if file == "93ac58f.json" || file == "f6cdd6f.json" {
				require.EqualValues(t, 200, stored.Inputs.NodeTimeoutMs, "the file lacks this field")
			}
			for _, other := range []*result.Result{stored, resulttest.Sample()} {
				var table strings.Builder
				require.NoError(t, show.WriteComparison(&table, show.Side{Runs: runs}, show.Side{Runs: []*result.Result{other}}))
				require.Contains(t, table.String(), "p50")
			}
		})
	}
}

func TestTheRandomGateOfAStoredResultIsADifferenceInSetUp(t *testing.T) {
	read := func() show.Side {
		runs, err := result.Read(filepath.Join("testdata", "6928de78.json"))
		require.NoError(t, err)
		return show.Side{Runs: runs}
	}
	current := read()
	current.Runs[0].Contention.Gate = current.Runs[0].Nodes[0].Node
	for _, c := range []struct {
		before, after show.Side
		differs       bool
	}{{read(), current, true}, {read(), read(), true}, {current, current, false}} {
		var table strings.Builder
		require.NoError(t, show.WriteComparison(&table, c.before, c.after))
		require.Equal(t, c.differs, strings.Contains(table.String(), "gate: a random node →"))
	}
}
