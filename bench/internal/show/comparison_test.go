package show

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func compared(t *testing.T, before, after *result.Result) string {
	t.Helper()
	return comparedRuns(t, []*result.Result{before}, []*result.Result{after})
}

func comparedRuns(t *testing.T, before, after []*result.Result) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, WriteComparison(&b, Side{"before.json", before}, Side{"after.json", after}))
	for line := range strings.Lines(b.String()) {
		require.LessOrEqual(t, utf8.RuneCountInString(line), lineWidth+1, line)
	}
	return b.String()
}

// everyOtherMinute returns a run for each p50 of acquire, the first at the given minute.
func everyOtherMinute(first int, p50s ...float64) (runs []*result.Result) {
	for i, p50 := range p50s {
		r := resulttest.Sample()
		r.Started = r.Started.Add(time.Duration(first+2*i) * time.Minute)
		r.Results[result.Acquire].P50 = p50
		runs = append(runs, r)
	}
	return runs
}

func TestComparisonShowsMediansAndTheRatiosThatRunsSupport(t *testing.T) {
	before, after := everyOtherMinute(0, 450, 400, 500, 440, 460), everyOtherMinute(1, 900, 800, 1000, 880, 920)
	for _, r := range after {
		r.Results[result.Cycle].PerSecond = 41.15
		r.Results[result.Release].Latencies = result.Latencies{}
		r.Failures = []result.Failed{{Operation: "acquire", Class: "no quorum", Latencies: result.Latencies{Count: 5}}}
	}
	after[0].Floor, after[2].Floor, after[4].Floor = nil, nil, nil
	text := comparedRuns(t, before, after)
	require.Contains(t, text, "same inputs and environment\n")
	require.Regexp(t, `(?m)^acquire p50 +450 µs +400 µs–500 µs +900 µs +800 µs–1\.00 ms +2\.00 ×$`, text)
	require.Regexp(t, `(?m)^acquire rate/s +4,115 .* unclear$`, text)
	require.Regexp(t, `(?m)^full cycle rate/s .* 0\.01 ×$`, text)
	require.Regexp(t, `(?m)^release p50 +450 µs +450 µs–450 µs +- +-$`, text)
	require.NotContains(t, text, "renew p50", "nothing counted")
	require.Regexp(t, `(?m)^floor p50 +300 µs .* in 2 of 5 runs +unclear$`, text)
	require.Regexp(t, `(?m)^acquire +held +15 \(0\.02 %\) +0 \(0 %\) +0\.00 ×$`, text)
	require.Regexp(t, `(?m)^acquire +no quorum +0 \(0 %\) +25 \(0\.04 %\) +more$`, text)
	require.NotContains(t, text, TurnsRecipe)
}

func TestEachSideShowsItsBuildsAndTheyChangeNothingElse(t *testing.T) {
	before, after := everyOtherMinute(0, 450, 400, 500, 440, 460), everyOtherMinute(1, 900, 800, 1000, 880, 920)
	unrecorded := comparedRuns(t, before, after)
	for i := range before {
		before[i].Build, after[i].Build = "v1.0.0", "v1.1.0"
	}
	after[3].Build = "v1.2.0"
	want := strings.Replace(unrecorded, "not recorded", "v1.0.0", 1)
	want = strings.Replace(want, "not recorded", "v1.1.0, v1.2.0", 1)
	require.NotEqual(t, unrecorded, want)
	require.Equal(t, want, comparedRuns(t, before, after))
}

func TestRunsThatChanceCanExplainGetNoRatio(t *testing.T) {
	before := everyOtherMinute(0, 450, 400, 500, 440, 460)
	three := everyOtherMinute(1, 900, 800, 1000)
	for _, c := range []struct {
		after []*result.Result
		why   string // "" if more of the same turns are the cure
	}{
		{everyOtherMinute(1, 900), "they have 5 and 1"},
		{everyOtherMinute(1, 900, 800, 1000, 880), "they have 5 and 4"},
		{slices.Concat(three, three), "they have 5 and 3"},
		{everyOtherMinute(60, 900, 800, 1000, 880, 920), "did not take turns"},
		{everyOtherMinute(1, 900, 800, 1000, 880, 490), ""},
	} {
		text := comparedRuns(t, before, c.after)
		require.NotContains(t, text, "×")
		require.Regexp(t, `(?m)^acquire p50 +450 µs .* unclear$`, text)
		require.Contains(t, words(text), c.why)
		require.Equal(t, c.why != "", strings.Contains(text, TurnsRecipe))
	}
}

func TestAFileThatMixesSetUpsIsRefused(t *testing.T) {
	for what, change := range map[string]func(*result.Result){
		"callers":     func(r *result.Result) { r.Inputs.Callers++ },
		"go":          func(r *result.Result) { r.Environment.Go = "go1.27" },
		"addresses":   func(r *result.Result) { r.Nodes[0].Node = "z:1" },
		"-rtt":        func(r *result.Result) { r.Nodes[0].RTTMs = 2 },
		"gate=last":   func(r *result.Result) { r.Nodes[0].LastGate = new(true) },
		"servers":     func(r *result.Result) { r.Nodes[0].Version = "Valkey 9.1.0" },
		"faults":      func(r *result.Result) { r.Faults = []result.FaultSpan{{Fault: "cut:1@1s"}} },
		"no node":     func(r *result.Result) { r.Nodes = make([]result.Node, len(r.Nodes)) },
		"interrupted": func(r *result.Result) { r.Partial = true },
	} {
		good, mixed := Side{"good.json", everyOtherMinute(0, 1, 2, 3)}, Side{"mixed.json", everyOtherMinute(1, 1, 2, 3)}
		for _, r := range mixed.Runs {
			r.Nodes[2].Version = r.Nodes[1].Version
		}
		change(mixed.Runs[2])
		var b bytes.Buffer
		for _, err := range []error{WriteComparison(&b, good, mixed), WriteComparison(&b, mixed, good)} {
			require.ErrorContains(t, err, "mixed.json: run 3 ")
			require.ErrorContains(t, err, what)
		}
		require.Empty(t, b.String())
	}
}

func TestSimultaneousFaultsMayBeginInAnyOrder(t *testing.T) {
	runs := everyOtherMinute(0, 1, 2)
	first, second := result.FaultSpan{Fault: "cut:0@1s"}, result.FaultSpan{Fault: "cut:1@1s"}
	runs[0].Faults, runs[1].Faults = []result.FaultSpan{first, second}, []result.FaultSpan{second, first}
	require.Contains(t, comparedRuns(t, runs, runs[1:]), "same inputs")
}

func TestARunInWhichANodeFailedIsNamedAndCounts(t *testing.T) {
	after := everyOtherMinute(1, 1, 2, 3)
	after[1].Nodes[0].Ping, after[1].Nodes[0].Version = result.Latencies{}, "unknown"
	text := words(comparedRuns(t, everyOtherMinute(0, 1), after))
	require.Contains(t, text, "run 2 of after.json, nodes that answered: 4 → 3")
	require.Contains(t, text, "3 runs")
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
		"faults: none → kill:1@9s, stop:2@3s+2s", "faults that could not be done: none → kill:1@9s",
	} {
		require.Contains(t, text, part)
	}
	require.Contains(t, text, "floor p50 300 µs - -")
	require.NotContains(t, text, "format")
}

func TestComparisonWarnsOfABusyMachine(t *testing.T) {
	after := resulttest.Sample()
	after.Machine = &result.Machine{LoadAverage: 30, StallMs: 90}
	text := compared(t, resulttest.Sample(), after)
	require.Equal(t, 1, strings.Count(text, "THE MACHINE WAS BUSY: its load average was 30.0"))
	require.Contains(t, comparedRuns(t, everyOtherMinute(1, 1), append(everyOtherMinute(2, 1, 2), after)), "BUSY in 1 of them")
}

func TestNewPortsOfSpawnedNodesAreNoDifference(t *testing.T) {
	before, after := resulttest.Sample(), resulttest.Sample()
	before.Inputs.Nodes, after.Inputs.Nodes = "spawned", "spawned"
	after.Nodes[0].Node = "127.0.0.1:40000"
	before.Nodes[0].LastGate, after.Nodes[0].LastGate = new(true), new(true)
	before.Failures, after.Failures = nil, nil
	text := compared(t, before, after)
	require.Contains(t, text, "same inputs and environment")
	require.Contains(t, text, "no failures in either")
	after.Nodes[0].LastGate = new(false)
	require.Contains(t, compared(t, before, after), "gate=last: node 0 → none")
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

func TestContendingRunsHaveHandOversInPlaceOfRenewals(t *testing.T) {
	plain, contending := resulttest.Sample(), resulttest.Sample()
	contending.Inputs.Contend = true
	contending.Contention = &result.Contention{HandOver: result.Latencies{Count: 1, P50: 77}, Gate: "a:1"}
	for _, c := range []struct {
		before, after *result.Result
		rows          []string
	}{
		{plain, contending, []string{"renew rate/s 4,115 - -", "hand-over p50 - 77.0 µs -"}},
		{contending, plain, []string{"renew rate/s - 4,115 -", "hand-over p50 77.0 µs - -"}},
	} {
		text := words(compared(t, c.before, c.after))
		for _, row := range append(c.rows, "before before.json", "after after.json", "acquire p99 1.23 ms", "acquire max 1.20 s") {
			require.Contains(t, text, row)
		}
		require.NotContains(t, text, "gate:")
	}
}

func TestEitherSideMayBeTheOlderOrTheShorter(t *testing.T) {
	older := resulttest.Sample()
	older.Config = nil
	require.Contains(t, words(comparedRuns(t, everyOtherMinute(1, 1, 2, 3, 4, 5), []*result.Result{older})), "they have 5 and 1")
	require.Contains(t, words(comparedRuns(t, []*result.Result{older}, everyOtherMinute(1, 1, 2, 3, 4, 5))), "they have 1 and 5")
}
