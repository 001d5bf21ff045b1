package deadtoken

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/clock"
)

func TestAFloodOfOtherTokensIsBoundedAndDisplacesNoJob(t *testing.T) {
	var r Record
	now := clock.Now()
	r.Add("job", now, true)
	const flood = 2*keptOfJobs + 1
	for i := range flood {
		r.Add(strconv.Itoa(i), now, false)
	}
	require.True(t, r.Has("job", now))
	require.True(t, r.Has(strconv.Itoa(flood-keptOfOthers), now))
	require.False(t, r.Has(strconv.Itoa(flood-2*keptOfOthers-1), now))
}
