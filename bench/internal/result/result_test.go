package result

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPercentilesAreThoseOfTheValues(t *testing.T) {
	h := NewHistogram()
	for n := range 10_000 {
		Record(h, time.Duration(n+1)*time.Microsecond)
	}
	got := LatenciesOf(h)
	require.EqualValues(t, 10_000, got.Count)
	require.InEpsilon(t, 5_000, got.P50, 0.01)
	require.InEpsilon(t, 9_000, got.P90, 0.01)
	require.InEpsilon(t, 9_900, got.P99, 0.01)
	require.InEpsilon(t, 9_990, got.P999, 0.01)
	require.InEpsilon(t, 10_000, got.Max, 0.01)
	require.Equal(t, Latencies{}, LatenciesOf(NewHistogram()))
}

func TestNotesSayWhetherACycleIncludesARenewal(t *testing.T) {
	require.Contains(t, strings.Join(Notes(Inputs{}), " "), "Each cycle includes a renewal")
	require.NotContains(t, strings.Join(Notes(Inputs{Contend: true}), " "), "includes a renewal")
}
