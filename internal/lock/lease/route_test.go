package lease

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRepeatedRoundKeepsTheRulesOfItsCaller(t *testing.T) {
	for name, c := range map[string]struct {
		first    Route
		isReader bool
		want     Way
	}{
		"all nodes get the permit that the gate chooses": {Route{Way: GateFirst, Permits: []int{0, 1}}, false, GateFirst},
		"a nested reader does not wait for a writer":     {Route{Way: Nested}, true, Nested},
		"a new reader does not overtake a writer":        {Route{Way: GateFirst}, true, WithVeto},
		"a waiting reader keeps its turn":                {Route{Way: GateFirst, List: waits.List}, true, PastGate},
		"the winner of a tie yields to no waiter":        {Route{Way: Tiebreak}, false, PastGate},
	} {
		require.Equal(t, c.want, c.first.Again(c.isReader).Way, name)
	}
}
