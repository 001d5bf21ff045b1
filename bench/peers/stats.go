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

// ratios divides round by round. An empty round gives NaN.
func ratios(over, under []float64) []float64 {
	var all []float64
	for i := range min(len(over), len(under)) {
		all = append(all, ratio(over[i], under[i]))
	}
	return all
}

func ratio(over, under float64) float64 {
	if under == 0 {
		return math.NaN() // infinitely many times nothing says nothing
	}
	return over / under
}

// best picks the better of two rivals round by round, by pick: math.Max for rates, math.Min for
// times.
func best(a, b []float64, pick func(a, b float64) float64) []float64 {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	var all []float64
	for i := range min(len(a), len(b)) {
		switch {
		case math.IsNaN(a[i]):
			all = append(all, b[i])
		case math.IsNaN(b[i]):
			all = append(all, a[i])
		default:
			all = append(all, pick(a[i], b[i]))
		}
	}
	return all
}
