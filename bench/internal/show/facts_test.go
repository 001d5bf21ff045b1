package show

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func TestHoldAndFencingAreSeenInTableComparisonAndPage(t *testing.T) {
	before, after := resulttest.Sample(), resulttest.Sample()
	after.Inputs.HoldMs, after.Inputs.Fencing = 5, true
	require.Equal(t, []difference{{"hold", "0 ms", "5 ms"}, {"fencing", "no", "yes"}}, differences(before, after))
	require.Contains(t, words(compared(t, before, after)), "ttl 10 s, held for 5 ms, with fences;")
	text := words(reported(t, after))
	require.Contains(t, text, "hold 5 ms")
	require.Contains(t, text, "fencing yes")
}

func TestFieldsAddedToInputsAreShown(t *testing.T) {
	require.Equal(t, []fact{{"rate", "1,000"}, {"warm up", "300 ms"}, {"on", "yes"}, {"off", "no"}, {"name", "none"}},
		facts(struct {
			Rate   int     `json:"rate"`
			WarmUp float64 `json:"warm_up_ms"`
			On     bool    `json:"on"`
			Off    bool    `json:"off"`
			Name   string  `json:"name"`
		}{1000, 300, true, false, ""}))
}
