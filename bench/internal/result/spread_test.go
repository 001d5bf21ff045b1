package result

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/units"
)

func TestSpreadSkipsRunsWithoutTheFigure(t *testing.T) {
	for want, values := range map[string][]float64{
		"none": {math.NaN()}, "3.00": {3}, "2.00 (1.00–9.00)": {9, 1, 2}, "3.00 (1.00–5.00)": {math.NaN(), 5, 1},
	} {
		before := fmt.Sprint(values)
		require.Equal(t, want, SpreadOf(values).Text(units.Rate))
		require.Equal(t, before, fmt.Sprint(values))
	}
}
