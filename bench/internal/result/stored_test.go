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
		"93ac58f.json": {Count: 5310, P50: 33, P90: 71.2, P99: 218.1, P999: 3735.6, Max: 5472.3},
		"f6cdd6f.json": {Count: 5404, P50: 46.3, P90: 100.4, P99: 165.9, P999: 248.8, Max: 1245.2},
	} {
		t.Run(file, func(t *testing.T) {
			stored, err := result.Read(filepath.Join("testdata", file))
			require.NoError(t, err)
			require.Equal(t, acquire, stored.Results[0].Latencies)
			require.EqualValues(t, 200, stored.Inputs.NodeTimeoutMs, "the file lacks this field")
			for _, other := range []*result.Result{stored, resulttest.Sample()} {
				var table strings.Builder
				require.NoError(t, show.WriteComparison(&table, file, "other", stored, other))
				require.Contains(t, table.String(), "p50")
			}
		})
	}
}
