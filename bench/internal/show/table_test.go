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

func rendered(t *testing.T, r *result.Result) string {
	t.Helper()
	var b bytes.Buffer
	require.NoError(t, WriteTable(&b, r))
	return b.String()
}

func lineWith(t *testing.T, text, start string) string {
	t.Helper()
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, start) {
			return strings.TrimSuffix(line, "\n")
		}
	}
	require.Fail(t, "no line", "%q in\n%s", start, text)
	return ""
}

func TestTableShowsEveryFigureWithItsUnit(t *testing.T) {
	text := rendered(t, resulttest.Sample())
	for _, part := range []string{
		"5 nodes; a quorum is 3", "16 callers, 1 key, ttl 10 s", "1 CPU\n", "each caller starts again when it is done; measured for 3.00 s, after a warm-up of 300 ms",
		"A caller starts its next cycle", "a ping every 5 ms", "c:1 left pings unanswered: dial tcp: connection refused",
		"acquire, held, for example:", `redlock: acquire "k": the key is held`,
	} {
		require.Contains(t, strings.Join(strings.Fields(text), " "), strings.Join(strings.Fields(part), " "))
	}
	require.Regexp(t, `^acquire +12,345 +4,115 +450 µs +900 µs +1\.23 ms +56\.8 ms +1\.20 s$`, lineWith(t, text, "acquire  "))
	require.Regexp(t, `^renew +0 +4,115( +-){5}$`, lineWith(t, text, "renew"))
	require.Regexp(t, `^a:1 +Redis 7\.0\.15 +100 +300 µs +1\.20 ms +1\.50 ms +0$`, lineWith(t, text, "a:1"))
	require.Regexp(t, `^c:1 +unknown +0 +- +- +- +7$`, lineWith(t, text, "c:1"))
	require.Contains(t, strings.Join(strings.Fields(text), " "), "The floor is 300 µs: the p50 of pings to the 3rd fastest node, a:1. "+
		"No quorum can answer sooner. An acquire took 450 µs (p50), 1.50 times the floor.")
	require.NotContains(t, text, "PARTIAL")
}

func TestTableFitsEightyColumnsAndAlignsThem(t *testing.T) {
	r := resulttest.Sample()
	for i := range r.Results {
		r.Results[i].Count = 12_345_678
	}
	r.Failures[0].Example = strings.Repeat("node.example.com:6379: i/o timeout, ", 9)
	ends := map[int]bool{}
	for line := range strings.Lines(rendered(t, r)) {
		line = strings.TrimSuffix(line, "\n")
		require.LessOrEqual(t, utf8.RuneCountInString(line), 80, line)
		require.Equal(t, strings.TrimRight(line, " "), line)
		if strings.Contains(line, "12,345,678") {
			ends[utf8.RuneCountInString(line)] = true
		}
	}
	require.Len(t, ends, 1, "the rows of a table end in the same column")
}

func TestPartialAndFailureFreeResultsSaySo(t *testing.T) {
	r := resulttest.Sample()
	r.Partial, r.Failures, r.Floor = true, nil, nil
	text := rendered(t, r)
	require.Contains(t, text, "PARTIAL: interrupted after 3.00 s of 1m30s\n")
	require.Contains(t, text, "no failures\n")
	require.Contains(t, text, "no floor")

	r.Inputs.Nodes = "embedded"
	require.Contains(t, rendered(t, r), "5 nodes inside this process")
	r.Inputs.Nodes = "spawned"
	require.Contains(t, rendered(t, r), "5 servers started on this machine")
}

func TestANodeThatRefusesLocksIsNamed(t *testing.T) {
	r := resulttest.Sample()
	r.Nodes[0].Refuses = "READONLY You can't write against a read only replica."
	var b strings.Builder
	require.NoError(t, WriteTable(&b, r))
	require.Contains(t, b.String(), "a:1 could not serve locks: READONLY")
	require.Contains(t, strings.Join(strings.Fields(b.String()), " "), "could not serve locks, so no other node may fail")
	require.Contains(t, words(reported(t, r)), "a:1 could not serve locks: READONLY")
}
