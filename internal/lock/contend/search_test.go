package contend

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock/chance"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

func TestSampleHasDifferentPermitsBelowTheLimit(t *testing.T) {
	for permits := sampleSize + 1; permits <= 1024; permits++ {
		s := Attempt{advisers: &Advisers{Nodes: &nodeset.Set{Chance: chance.Runtime{}}}, request: Request{Permits: permits}}
		sample := withFirst(s.sample(), []int{permits / 2})
		require.Equal(t, permits/2, sample[0])
		slices.Sort(sample)
		require.Len(t, slices.Compact(sample), sampleSize)
		require.Less(t, sample[sampleSize-1], permits)
	}
}
