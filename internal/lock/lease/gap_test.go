package lease

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestANodeHasAGapIfItCouldVoteBeforeItWasRestored(t *testing.T) {
	for _, c := range []struct {
		name                string
		token               restoration
		node                restart
		mayWait, mustDecide bool
	}{
		{"in time after a power cut", inTime, votesEarly, false, false},
		{"in time after a single restart", inTime, votesLate, false, false},
		{"in time, whatever the others did", inTime, unclear, false, false},
		{"late after a power cut", late, votesEarly, true, true},
		{"late on a node without a vote", late, votesLate, false, false},
		{"late, and the others have not told", late, unclear, false, true},
		{"still missing after a power cut", overdue, votesEarly, true, true},
		{"still missing on a node without a vote", overdue, votesLate, false, false},
		{"still missing, and the others have not told", overdue, unclear, true, true},
		{"another token after a power cut", overtaken, votesEarly, true, true},
		{"another token on a node that should have no vote", overtaken, votesLate, true, true},
		{"another token, and the others have not told", overtaken, unclear, true, true},
	} {
		require.Equal(t, c.mayWait, hasGap(c.token, c.node, mayWait), c.name)
		require.Equal(t, c.mustDecide, hasGap(c.token, c.node, mustDecide), c.name)
	}
}
