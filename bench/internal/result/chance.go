package result

import (
	"math"
	"slices"
	"sort"
)

// LeastRuns is the number of runs that each side of a comparison needs. With fewer, chance too often puts all runs of one side
// ahead of the other's.
const LeastRuns = 5

const (
	// onePercent is the distance from the mean, in standard deviations, that chance exceeds in 1 % of all cases. The usual 5 %
	// would be too lax for a table of eighteen rows.
	onePercent = 2.576

	// resolution is the least relative difference that counts, because each latency is recorded only to within 1 %.
	resolution = 0.02

	// mostInARow is the number of runs that one side may have in a row. Two allow for the order A B B A.
	mostInARow = 2
)

// Differ reports whether two sets of runs support a difference in a figure, by the rank test of Mann and Whitney. The runs must have
// [TookTurns]. It skips NaN, as [SpreadOf] does. False does not mean that the figures are the same.
func Differ(before, after []float64) bool {
	was, is := SpreadOf(before), SpreadOf(after)
	if min(was.Runs, is.Runs) < LeastRuns || math.Abs(is.Median-was.Median) <= resolution*was.Median {
		return false
	}
	sorted := sortedFigures(before)
	var above float64 // the pairs of runs in which the one after has the larger figure; a tie counts half
	for _, figure := range sortedFigures(after) {
		smaller := sort.SearchFloat64s(sorted, figure)
		notLarger := sort.Search(len(sorted), func(i int) bool { return sorted[i] > figure })
		above += float64(smaller+notLarger) / 2
	}
	m, n := float64(was.Runs), float64(is.Runs)
	return math.Abs(above-m*n/2) > onePercent*math.Sqrt(m*n*(m+n+1)/12)
}

// TookTurns reports whether, by their start times, neither side has run more than twice in a row. Otherwise a change in the
// machine's speed looks like a difference between the sides.
func TookTurns(before, after []*Result) bool {
	type run struct {
		result  *Result
		isAfter bool
	}
	var runs []run
	for _, r := range before {
		runs = append(runs, run{r, false})
	}
	for _, r := range after {
		runs = append(runs, run{r, true})
	}
	slices.SortStableFunc(runs, func(a, b run) int { return a.result.Started.Compare(b.result.Started) })
	inARow := 0
	for i, r := range runs {
		if i > 0 && r.isAfter != runs[i-1].isAfter {
			inARow = 0
		}
		inARow++
		if inARow > mostInARow {
			return false
		}
	}
	return true
}

// Distinct returns the runs without their copies, which would count as evidence. It does not change runs.
func Distinct(runs []*Result) []*Result {
	type identity struct {
		started  int64
		acquires OperationResult
	}
	seen := map[identity]bool{}
	return slices.DeleteFunc(slices.Clone(runs), func(r *Result) bool {
		id := identity{r.Started.UnixMilli(), r.Results[Acquire]}
		isCopy := seen[id]
		seen[id] = true
		return isCopy
	})
}
