package result

import (
	"fmt"
	"math"
	"slices"
)

// Spread is one figure over several runs. The zero value means that nothing was measured.
type Spread struct {
	Median, Low, High float64
	Runs              int
}

// SpreadOf skips NaN, which stands for a run without the figure. It does not change values.
func SpreadOf(values []float64) Spread {
	known := sortedFigures(values)
	n := len(known)
	if n == 0 {
		return Spread{}
	}
	return Spread{Median: (known[(n-1)/2] + known[n/2]) / 2, Low: known[0], High: known[n-1], Runs: n}
}

// sortedFigures returns a sorted copy of values, without NaN.
func sortedFigures(values []float64) []float64 {
	known := slices.DeleteFunc(slices.Clone(values), math.IsNaN)
	slices.Sort(known)
	return known
}

// Text shows the median, followed by the range if there were several runs.
func (s Spread) Text(format func(float64) string) string {
	switch s.Runs {
	case 0:
		return "none"
	case 1:
		return format(s.Median)
	}
	return fmt.Sprintf("%s (%s–%s)", format(s.Median), format(s.Low), format(s.High))
}
