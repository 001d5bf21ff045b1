package result

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStartsAreLateAfterTenMilliseconds(t *testing.T) {
	var s Starts
	for _, late := range []time.Duration{-time.Microsecond, 0, LateAfter, LateAfter + 1, time.Hour} {
		s.note(late, late == time.Hour)
	}
	s.add(Starts{Scheduled: 10, Late: 1, NotStarted: 4, AllBusy: 4})
	require.Equal(t, Starts{Scheduled: 15, Late: 3, NotStarted: 4, AllBusy: 5}, s)
}
