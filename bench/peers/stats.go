package main

import (
	"math"
	"slices"
	"time"
)

// quantile returns the least value not exceeded by the share q of the values, in seconds. It sorts
// them in place. Without values it returns NaN.
func quantile(values []time.Duration, q float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	slices.Sort(values)
	rank := int(math.Ceil(q * float64(len(values))))
	return values[min(max(rank, 1), len(values))-1].Seconds()
}

func ratio(over, under float64) float64 {
	if under == 0 {
		return math.NaN() // infinitely many times nothing says nothing
	}
	return over / under
}
