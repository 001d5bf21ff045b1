package ask

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

var sampleReport = &check.Report{
	Nodes: []check.NodeReport{
		{
			Node: "10.0.0.1:6379", Version: "redis 7.0.15", RunID: "aa", Role: "master", Uptime: 50*time.Hour + 3*time.Second,
			RoundTrip: 250 * time.Microsecond, ClockOffset: -5200 * time.Millisecond, ClockError: time.Millisecond,
			Persistence: "appendfsync always", Eviction: "noeviction", Connections: 3, MaxConnections: 10000,
		},
		{
			Node: "10.0.0.2:6379", Err: errors.New("connection refused"), Version: "unknown", RunID: "unknown", Role: "unknown",
			Uptime: -1, RoundTrip: -1, ClockError: -1, Persistence: "unknown", Eviction: "un\x1bknown",
			MaxMemory: -1, Connections: -1, MaxConnections: -1, Replicas: -1,
		},
	},
	Findings: []check.Finding{
		{Severity: check.Critical, Code: "replica", Node: "10.0.0.1:6379", Text: strings.Repeat("word ", 30)},
		{Severity: check.Warning, Code: "even-nodes", Text: "add one"},
		{Severity: check.Info, Code: "x", Node: "10.0.0.1:6379", Text: "same \x1b"},
		{Severity: check.Info, Code: "x", Node: "10.0.0.2:6379", Text: "same \x1b"},
	},
}

func TestACheckUpForPeople(t *testing.T) {
	var b strings.Builder
	require.NoError(t, writeReport(&b, sampleReport))
	assert.Equal(t, `NODE           VERSION       ROLE     UPTIME   ROUND TRIP  CLOCK
10.0.0.1:6379  redis 7.0.15  master   2d2h     0.25ms      -5.2s
10.0.0.2:6379  unknown       unknown  unknown  unknown     unknown

NODE           PERSISTENCE         EVICTION       CONNECTIONS
10.0.0.1:6379  appendfsync always  noeviction     3 of 10000
10.0.0.2:6379  unknown             "un\x1bknown"  unknown

1 critical, 1 warning, 1 for information

CRITICAL  replica  10.0.0.1:6379
    `+strings.TrimSpace(strings.Repeat("word ", 15))+`
    `+strings.TrimSpace(strings.Repeat("word ", 15))+`

WARNING  even-nodes
    add one

INFO  x  10.0.0.1:6379, 10.0.0.2:6379
    same �
`, b.String())
}

func TestACheckUpAsJSONHasNullForWhatIsNotKnown(t *testing.T) {
	var b strings.Builder
	require.NoError(t, writeJSON(&b, reportJSON(sampleReport)))
	var document map[string][]map[string]any
	require.NoError(t, json.Unmarshal([]byte(b.String()), &document))
	told, silent := document["nodes"][0], document["nodes"][1]
	assert.Equal(t, -5200.0, told["clock_offset_ms"])
	assert.Equal(t, 0.25, told["round_trip_ms"])
	assert.Equal(t, 180003000.0, told["uptime_ms"])
	assert.Equal(t, 0.0, told["maxmemory_bytes"])
	assert.NotContains(t, told, "error")
	assert.Equal(t, "connection refused", silent["error"])
	for _, field := range []string{"uptime_ms", "round_trip_ms", "clock_offset_ms", "clock_error_ms", "maxmemory_bytes", "connections", "max_connections", "replicas"} {
		assert.Contains(t, silent, field)
		assert.Nil(t, silent[field], field)
	}
	assert.Equal(t, map[string]any{"severity": "warning", "code": "even-nodes", "node": "", "text": "add one"}, document["findings"][1])

	b.Reset()
	require.NoError(t, writeJSON(&b, reportJSON(&check.Report{})))
	assert.Contains(t, b.String(), `"findings": []`)
}

func TestTheWorstFindingIsTheExitStatus(t *testing.T) {
	for status, severities := range [][]check.Severity{
		{check.Info}, {check.Warning, check.Info}, {check.Critical, check.Warning},
	} {
		r := &check.Report{}
		for _, s := range severities {
			r.Findings = append(r.Findings, check.Finding{Severity: s})
		}
		assert.Equal(t, status, cli.StatusOf(verdict(r)))
	}
	assert.Zero(t, cli.StatusOf(verdict(&check.Report{})))
}

func TestReportFits80ColumnsWithNamesOfAnyLength(t *testing.T) {
	for length := 1; length < 200; length++ {
		n := sampleReport.Nodes[0]
		n.Node, n.ClockOffset = strings.Repeat("z", length), 3636*time.Second
		f := check.Finding{Code: "same-host", Node: n.Node, Text: "as " + n.Node}
		var b strings.Builder
		require.NoError(t, writeReport(&b, &check.Report{Nodes: []check.NodeReport{n}, Findings: []check.Finding{f, f}}))
		require.NotRegexp(t, ".{81}", b.String())
		require.Contains(t, b.String(), "+1h0m36s")
		require.GreaterOrEqual(t, strings.Count(b.String(), "z"), 4*length, "no name is shortened")
	}
}
