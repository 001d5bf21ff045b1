package result

import (
	"math"
	"math/bits"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// If both sides are the same, each way to deal the ranks out to them is equally likely.
func TestChanceMakesADifferenceInLessThanOnePercentOfAllCases(t *testing.T) {
	for total := 2; total <= 18; total++ {
		cases, alarms := map[int]int{}, map[int]int{} // by the number of runs before
		for isBefore := range uint(1) << total {
			var before, after []float64
			for rank := range total {
				if isBefore>>rank&1 == 1 {
					before = append(before, float64(1+rank))
				} else {
					after = append(after, float64(1+rank))
				}
			}
			cases[bits.OnesCount(isBefore)]++
			if Differ(before, after) {
				alarms[len(before)]++
			}
		}
		for runs, n := range cases {
			require.Less(t, 100*alarms[runs], n, "%d and %d runs", runs, total-runs)
			require.Equal(t, min(runs, total-runs) >= LeastRuns, alarms[runs] > 0, "%d and %d runs", runs, total-runs)
		}
	}
}

func TestTiesMissingFiguresAndTinyDifferencesAreNoEvidence(t *testing.T) {
	before := []float64{100, 100, 100, 100, 100}
	require.True(t, Differ(before, []float64{103, 103, 103, 103, 103}))
	require.True(t, Differ(before, []float64{97, 97, 97, math.NaN(), 97, 97}))
	require.True(t, Differ([]float64{0, 0, 0, 0, 0}, before))
	require.False(t, Differ(before, before))
	require.False(t, Differ(before, []float64{101, 101, 101, 101, 101}))
	require.False(t, Differ(before, []float64{100, 150, 150, 150, 150}))
	require.False(t, Differ(before, []float64{100, 50, 50, 50, 50}))
	require.False(t, Differ(before, []float64{math.NaN(), 150, 150, 150, 150}))
}

func TestNeitherSideMayRunThreeTimesInARow(t *testing.T) {
	for order, want := range map[string]bool{
		"ababababab": true, "abbaabbaab": true, "aabbaabb": true,
		"aaaaabbbbb": false, "abbbabab": false, "ababaaa": false, "bbbaba": false,
	} {
		sides := map[rune][]*Result{}
		for i, side := range order { // the latest run comes first in its file
			sides[side] = append([]*Result{{Started: time.Unix(int64(i), 0)}}, sides[side]...)
		}
		require.Equal(t, want, TookTurns(sides['a'], sides['b']), order)
	}
}
