package result_test

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/bench/internal/result"
	"github.com/redlock-go/redlock/bench/internal/result/resulttest"
)

func TestBothFormatsAreRead(t *testing.T) {
	old := resulttest.Sample()
	old.Format = 1
	b, err := json.Marshal(old)
	require.NoError(t, err)
	var document map[string]any
	require.NoError(t, json.Unmarshal(b, &document))
	delete(document, "timeline")
	delete(document, "faults")
	delete(document["inputs"].(map[string]any), "loop")
	delete(document["inputs"].(map[string]any), "node_timeout_ms")
	b, err = json.Marshal(document)
	require.NoError(t, err)
	r, err := result.Parse(append([]byte("\xef\xbb\xbf"), b...))
	require.NoError(t, err, "with a byte order mark, as some editors leave it")
	current := resulttest.Sample()
	current.Format = 1
	current.Inputs.NodeTimeoutMs = 200 // the only timeout of versions without that field
	require.Equal(t, []*result.Result{current}, r, "the loop was always closed")
}

func TestRewrittenDocumentsAreRead(t *testing.T) {
	plain, err := json.Marshal(resulttest.Sample())
	require.NoError(t, err)
	utf16 := []byte{0xff, 0xfe}
	for _, b := range plain {
		utf16 = append(utf16, b, 0)
	}
	floats := regexp.MustCompile(`(":\d+),`).ReplaceAll(plain, []byte("$1.0,"))
	for _, text := range [][]byte{utf16, floats, bytes.Replace(plain, []byte("01T00"), []byte("01 00"), 1)} {
		r, err := result.Parse(text)
		require.NoError(t, err)
		require.Equal(t, []*result.Result{resulttest.Sample()}, r)
	}
}

// asUTF16 returns ASCII text as Windows PowerShell writes it, except for the byte order mark.
func asUTF16(text []byte) (wide []byte) {
	for _, b := range bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")) {
		wide = append(wide, b, 0)
	}
	return wide
}

func TestAppendedRunsAreRead(t *testing.T) {
	var b bytes.Buffer
	require.NoError(t, result.WriteJSON(&b, resulttest.Sample()))
	run, mark := b.Bytes(), []byte{0xff, 0xfe}
	for shell, text := range map[string][]byte{
		"sh":                         slices.Concat(run, run),
		"without a line between":     slices.Concat(bytes.TrimSpace(run), run, []byte("\n \n")),
		"Windows PowerShell":         slices.Concat(mark, asUTF16(run), asUTF16(run)),
		"two of its files, with cat": slices.Concat(mark, asUTF16(run), mark, asUTF16(run)),
	} {
		runs, err := result.Parse(text)
		require.NoError(t, err, shell)
		require.Equal(t, []*result.Result{resulttest.Sample(), resulttest.Sample()}, runs, shell)
	}
}

func TestABrokenRunIsNamed(t *testing.T) {
	line, err := json.Marshal(resulttest.Sample())
	require.NoError(t, err)
	run := append(line, '\n')
	for fault, broken := range map[string][]byte{
		"cut":               run[:200],
		"cut, then another": slices.Concat(run[:200], run),
		"standard error":    slices.Concat([]byte("bench: waiting\n"), run),
		"another encoding":  asUTF16(run),
		"another document":  []byte("{}"),
	} {
		_, err := result.Parse(slices.Concat(run, run, broken))
		require.ErrorContains(t, err, "run 3, from line 3", fault)
	}
}

func TestTooManyRunsAreRefusedBeforeAnyIsRead(t *testing.T) {
	_, err := result.Parse(bytes.Repeat([]byte("{}\n"), 10_000))
	require.ErrorContains(t, err, "run 501, from line 501")
}

func FuzzParse(f *testing.F) {
	run, err := json.Marshal(resulttest.Sample())
	require.NoError(f, err)
	for _, seed := range [][]byte{nil, run, slices.Concat(run, run[:99]), []byte("{}\n\xff"), []byte(`{"a":1,"a":"\xff"} ]`)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		runs, err := result.Parse(text)
		require.Equal(t, err != nil, len(runs) == 0)
	})
}
