package units

import (
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/phrase"
)

// Latency shows microseconds, not negative, with three digits and a unit.
func Latency(micros float64) string {
	switch {
	case micros < 999.5:
		return ThreeDigits(micros) + " µs"
	case micros < 999_500:
		return ThreeDigits(micros/1e3) + " ms"
	}
	return ThreeDigits(micros/1e6) + " s"
}

// Time shows milliseconds, whole ones without further digits: they come from flags.
func Time(millis float64) string {
	switch d := time.Duration(millis * 1e6); {
	case d >= time.Minute:
		return Short(d.Round(time.Second))
	case d > 0 && d%time.Second == 0:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Second && d%time.Millisecond == 0:
		return fmt.Sprintf("%d ms", d/time.Millisecond)
	}
	return Latency(millis * 1e3)
}

// ThreeDigits shows a number, not negative, with three digits or as a whole number.
func ThreeDigits(x float64) string {
	switch {
	case x < 9.995:
		return strconv.FormatFloat(x, 'f', 2, 64)
	case x < 99.95:
		return strconv.FormatFloat(x, 'f', 1, 64)
	}
	return strconv.FormatFloat(x, 'f', 0, 64)
}

// Count sets a comma between thousands.
func Count(n int64) string {
	text := strconv.FormatInt(n, 10)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Counted joins a number and its noun: 1 node, 5 nodes.
func Counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Count(int64(n)) + " " + noun + "s"
}

// Ordinal shows 1st, 2nd, 3rd and so on.
func Ordinal(n int) string {
	suffix := "th"
	if n%100 < 11 || n%100 > 13 {
		switch n % 10 {
		case 1:
			suffix = "st"
		case 2:
			suffix = "nd"
		case 3:
			suffix = "rd"
		}
	}
	return strconv.Itoa(n) + suffix
}

// Rate keeps the tenths of a small rate.
func Rate(rate float64) string {
	if rate > 0 && rate < 100 {
		return ThreeDigits(rate)
	}
	return Count(int64(rate + 0.5))
}

// Percent shows no share above 0 as nothing and none below 1 as everything.
func Percent(share float64) string {
	switch {
	case share == 0 || share == 1:
		return fmt.Sprintf("%g %%", 100*share)
	case share < 0.0001:
		return "< 0.01 %"
	case share > 0.9999:
		return "> 99.99 %"
	}
	return fmt.Sprintf("%.2f %%", 100*share)
}

// Short leaves out the zeros at the end: 24h, not 24h0m0s.
func Short(d time.Duration) string { return phrase.Short(d) }

// Micros turns nanoseconds into microseconds with one decimal.
func Micros(nanos int64) float64 { return Tenths(float64(nanos) / 1e3) }

// Millis turns a duration into milliseconds with one decimal.
func Millis(d time.Duration) float64 { return Tenths(float64(d) / 1e6) }

// Tenths rounds to one decimal.
func Tenths(x float64) float64 { return math.Round(10*x) / 10 }
