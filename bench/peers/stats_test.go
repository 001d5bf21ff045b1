package main

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

func TestQuantileIsTheSmallestValueThatCoversTheShare(t *testing.T) {
	hundred := make([]time.Duration, 100)
	for i, n := range rand.Perm(100) {
		hundred[i] = time.Duration(n+1) * time.Second
	}
	for _, c := range []struct {
		values []time.Duration
		q      float64
		want   float64
	}{
		{hundred, 0.50, 50},
		{hundred, 0.99, 99},
		{hundred, 1, 100},
		{hundred, 0, 1},
		{[]time.Duration{7 * time.Second}, 0.99, 7},
		{[]time.Duration{2 * time.Second, time.Second}, 0.5, 1},
	} {
		if got := quantile(c.values, c.q); got != c.want {
			t.Errorf("quantile(%d values, %v) = %v, want %v", len(c.values), c.q, got, c.want)
		}
	}
	if got := quantile(nil, 0.5); !math.IsNaN(got) {
		t.Errorf("quantile of nothing = %v, want NaN", got)
	}
}

func same(t *testing.T, got, want []float64) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) { // as text, NaN equals NaN
		t.Fatalf("got %v, want %v", got, want)
	}
}
