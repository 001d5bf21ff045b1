package show

import (
	"bytes"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func compared(t *testing.T, before, after *result.Result) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, WriteComparison(&b, "before.json", "after.json", before, after))
	return b.String()
}

func TestComparisonShowsBothFiguresAndTheirRatio(t *testing.T) {
	after := resulttest.Sample()
	after.Results[result.Acquire].P99, after.Results[result.Acquire].PerSecond = 2468, 8230
	after.Results[result.Release].Latencies = result.Latencies{}
	after.Failures = []result.Failed{{Operation: "renew", Class: "lost", Latencies: result.Latencies{Count: 5}}}
	text := compared(t, resulttest.Sample(), after)
	require.Contains(t, text, "same inputs and environment\n")
	require.Regexp(t, `(?m)^acquire +per second +4,115 +→ +8,230 +2\.00 ×$`, text)
	require.Regexp(t, `(?m)^ +p50 +450 µs +→ +450 µs +1\.00 ×$`, text)
	require.Regexp(t, `(?m)^ +p99 +1\.23 ms +→ +2\.47 ms +2\.00 ×$`, text)
	require.Regexp(t, `(?m)^ +max +1\.20 s +→ +1\.20 s +1\.00 ×$`, text)
	require.Regexp(t, `(?m)^renew +per second +- +→ +- +-$`, text, "nothing counted")
	require.Regexp(t, `(?m)^release +per second +4,115 +→ +- +-$`, text)
	require.Regexp(t, `(?m)^floor +p50 +300 µs +→ +300 µs +1\.00 ×$`, text)
	require.Regexp(t, `(?m)^acquire +held +3 \(0\.02 %\) +→ +0 \(0 %\) +0\.00 ×$`, text)
	require.Regexp(t, `(?m)^renew +lost +- +→ +5 \(100 %\) +-$`, text)
	ends := map[int]bool{}
	for line := range strings.Lines(text) {
		require.LessOrEqual(t, utf8.RuneCountInString(line), lineWidth+1, line)
		if before, _, found := strings.Cut(line, " → "); found && strings.Contains(line, "×") && !strings.Contains(line, "%") {
			ends[utf8.RuneCountInString(before)] = true
		}
	}
	require.Len(t, ends, 1, "the arrows stand below each other")
}

func TestComparisonSaysWhatElseDiffers(t *testing.T) {
	after := resulttest.Sample()
	after.Inputs.Callers, after.Inputs.TTLMs = 64, 500
	after.Environment.Go, after.Partial = "go1.27", true
	after.Nodes = after.Nodes[:3]
	after.Nodes[0].Version, after.Quorum, after.Floor = "Valkey 8.1.0", 2, nil
	after.Faults = []result.FaultSpan{{Fault: "stop:2@3s+2s"}, {Fault: "kill:1@9s", Error: "no such process"}}
	text := strings.Join(strings.Fields(compared(t, resulttest.Sample(), after)), " ")
	for _, part := range []string{
		"DIFFERENT SET-UP", "callers: 16 → 64", "ttl: 10 s → 500 ms", "go: go1.26 → go1.27", "number of nodes: 5 → 3",
		"quorum: 3 → 2", "nodes that answered: 4 → 2", "addresses: a:1, b:1, c:1, d:1, e:1 → a:1, b:1, c:1",
		"servers: Redis 7.0.15, unknown → Redis 7.0.15, Valkey 8.1.0, unknown", "interrupted: no → yes, after 3.00 s",
		"faults: none → stop:2@3s+2s, kill:1@9s (could not be done)",
	} {
		require.Contains(t, text, part)
	}
	require.NotContains(t, text, "floor p50")
	require.NotContains(t, text, "format")
}

func TestComparisonWarnsOfABusyMachine(t *testing.T) {
	after := resulttest.Sample()
	after.Machine = &result.Machine{LoadAverage: 30, StallMs: 90}
	text := compared(t, resulttest.Sample(), after)
	require.Equal(t, 1, strings.Count(text, "THE MACHINE WAS BUSY: its load average was 30.0"))
}

func TestNewPortsOfSpawnedNodesAreNoDifference(t *testing.T) {
	before, after := resulttest.Sample(), resulttest.Sample()
	before.Inputs.Nodes, after.Inputs.Nodes = "spawned", "spawned"
	after.Nodes[0].Node = "127.0.0.1:40000"
	before.Failures, after.Failures = nil, nil
	text := compared(t, before, after)
	require.Contains(t, text, "same inputs and environment")
	require.Contains(t, text, "no failures in either")
}

func TestEachInputOutsideTheFlagsOfTheLoadIsCompared(t *testing.T) {
	for want, change := range map[string]func(*result.Result){
		"round trips of -rtt: none → 0s,20ms,0s,0s,0s": func(r *result.Result) { r.Nodes[1].RTTMs = 20 },

		"nodes behind a proxy: 0 → 1":   func(r *result.Result) { r.Nodes[0].Proxied = true },
		"nodes with TLS: 0 → 1":         func(r *result.Result) { r.Nodes[0].TLS = true },
		"Clusters: 0 → 1":               func(r *result.Result) { r.Nodes[0].Kind = result.Cluster },
		"Sentinel sets: 0 → 1":          func(r *result.Result) { r.Nodes[0].Kind = result.SentinelSet },
		"primaries with keys: none → p": func(r *result.Result) { r.Nodes[0].Primaries = []result.Node{{Node: "p", Keys: 1}} },
		"servers without a vote: 0 → 1": func(r *result.Result) { r.Nodes[0].Refuses = "OOM" },
		"gate=last: none → a:1":         func(r *result.Result) { r.Nodes[0].LastGate = new(true) },
		"prefix: none → app:":           func(r *result.Result) { r.Config.Prefix = "app:" },
		"restart guard: auto → off":     func(r *result.Result) { r.Config.RestartGuard = "off" },
		"max ttl: 0 ms → 20 s":          func(r *result.Result) { r.Config.MaxTTLMs = 20e3 },
	} {
		after := resulttest.Sample()
		change(after)
		require.Contains(t, compared(t, resulttest.Sample(), after), want)
	}
}

func TestWhatAnOlderResultLacksIsNotCalledADifference(t *testing.T) {
	before, after := resulttest.Sample(), resulttest.Sample()
	before.Config, after.Nodes[0].TLS, after.Nodes[0].Refuses = nil, true, "OOM"
	require.Empty(t, differences(before, after))
	require.Contains(t, words(compared(t, before, after)), "not compared, because an older version did not record them: prefix,")
	require.NotContains(t, compared(t, before, after), "same inputs")
	require.NotContains(t, compared(t, after, after), "not compared")

	before = resulttest.Sample()
	for i := range before.Nodes {
		before.Nodes[i].LastGate = nil
	}
	after = resulttest.Sample()
	after.Nodes[0].LastGate = new(true)
	require.Empty(t, differences(before, after))
	require.Contains(t, words(compared(t, before, after)), "did not record them: nodes with gate=last")
}
