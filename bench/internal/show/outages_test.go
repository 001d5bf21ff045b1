package show

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
)

// waited has one quick node, and an acquire that took 6 s but did not fail.
func waited() *result.Result {
	r := quorumOf(1_400, "a:1")
	r.Failures = nil
	r.LongestCallUs = 6e6
	r.Results[result.Acquire].Count, r.Results[result.Acquire].Max = enoughPings, 6e6
	return r
}

func timedOut(count int64) []result.Failed {
	return []result.Failed{{Operation: "acquire", Class: "no quorum", Latencies: result.Latencies{Count: count}, TimedOut: count}}
}

func TestACallThatWaitedOutAnOutageLengthensNeitherTimeoutNorTTL(t *testing.T) {
	require.Contains(t, advised(waited(), "ttl"), "too short", "without an outage, the call has met a stall")
	for name, outage := range map[string]func(r *result.Result){
		"a failover":    func(r *result.Result) { r.Nodes[0].Withheld = &result.Withheld{Attempts: 900} },
		"a node down":   func(r *result.Result) { r.Nodes[0].Failures = 1200 },
		"a fault":       func(r *result.Result) { r.Faults = []result.FaultSpan{{Node: "a:1"}} },
		"calls gave up": func(r *result.Result) { r.Failures = timedOut(48) },
	} {
		r := waited()
		outage(r)
		require.Empty(t, advised(r, "stalls"), name)
		require.NotRegexp(t, "too short|would have avoided", advised(r, "node timeout"), name)
		require.Regexp(t, "^the usual 10 to 30 s", advised(r, "ttl"), name)
	}
}

func TestTheSilenceOfAServerThatLostItsVoteIsNotOutlasted(t *testing.T) {
	for _, silence := range []float64{0, 800e3, 4e6} {
		r := waited()
		r.Nodes[0].Withheld, r.Nodes[0].LongestUs = &result.Withheld{Attempts: 900}, silence
		r.Failures = timedOut(55)
		require.Regexp(t, "^WARNING unknown: 55 calls timed out", advised(r, "node timeout"), silence)
		require.NotContains(t, advised(r, "node timeout"), "-ttl", silence)
		require.Regexp(t, "^the usual 10 to 30 s", advised(r, "ttl"), silence)
	}
}

func TestALongerTTLIsNotUrgedWhereItProlongsAPause(t *testing.T) {
	r := waited()
	r.Inputs.TTLMs, r.Nodes[0].Withheld = 1000, &result.Withheld{Attempts: 900}
	r.Nodes[0].LongestUs = 5e3 // jitter
	require.NotRegexp(t, "WARNING|too short", advised(r, "ttl"))
	require.Contains(t, advised(r, "ttl"), "a longer ttl can only prolong that")
	require.Contains(t, advised(sharded(1, 1, 1), "ttl"), "the shard then grants no new locks for as long")

	r = quorumOf(1_400, "a:1", "b:1", "c:1")
	r.Inputs.TTLMs, r.Nodes[0].Withheld = 1000, &result.Withheld{Attempts: 900}
	r.Nodes[1].LongestUs, r.Nodes[2].LongestUs = 600e3, 600e3
	require.Contains(t, advised(r, "ttl"), "too short", "the stall of the others is real")
}

func TestRepeatedAttemptsDoNotHideTheFloorOfALoneNode(t *testing.T) {
	r := waited()
	r.Nodes[0].Withheld = &result.Withheld{Attempts: 1800}
	require.NotNil(t, result.FloorOf(r.Nodes, 1, result.Latencies{Count: 360, P50: 500}))
}

func TestARunThatTellsNothingDoesNotAdviseTheDefaultTimeout(t *testing.T) {
	busy, faulty := waited(), waited()
	busy.Machine = &result.Machine{StallMs: 4000}
	faulty.Faults = []result.FaultSpan{{Node: "a:1"}}
	for _, r := range []*result.Result{busy, faulty} {
		r.Inputs.NodeTimeoutMs = 8000
		require.NotContains(t, advised(r, "node timeout"), "default")
	}
}

func TestATimeoutThatTheTTLRulesOutIsNotAdvisedAlone(t *testing.T) {
	r := stalled(3000, 0)
	require.NotContains(t, advised(r, "node timeout"), "raise the ttl")
	r.Inputs.TTLMs = 5000
	require.Contains(t, advised(r, "node timeout"), "set WithNodeTimeout to 5 s, and raise the ttl with it")
}
