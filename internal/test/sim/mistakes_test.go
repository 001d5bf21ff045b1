package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
)

func TestMistakesExplainASecondHolderOnlyWithEnoughLosses(t *testing.T) {
	three := []int{0, 1, 2}
	for _, c := range []struct {
		a, b    []int // lists of nodes
		lost    []int // nodes without a's token
		explain bool
	}{
		{three, three, nil, false},
		{three, three, []int{1}, true}, // a has a bare quorum
		{three, []int{0, 1, 2, 3}, nil, false},
		{three, []int{0, 1, 2, 3}, []int{1}, true},
		{three, []int{0, 1, 3}, nil, true},
		{three, []int{0}, nil, true},
		{three, []int{0, 1}, nil, false},
		{[]int{0, 1, 2, 3}, []int{0, 1, 2, 3}, []int{1}, false},
		{[]int{0, 1, 2, 3}, []int{0, 1, 2, 3}, []int{1, 3}, true},
	} {
		m := make(mistakes)
		for _, node := range c.lost {
			m[loss{node, "k", ""}] = time.Now()
		}
		a := &operation{keys: []string{"k"}, nodes: c.a, lock: &redlock.Lock{}}
		b := &operation{keys: []string{"l", "k"}, nodes: c.b}
		require.Equal(t, c.explain, m.explain(a, b, "b"), fmt.Sprint(c))
	}
}
