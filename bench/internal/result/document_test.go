package result_test

import (
	"bytes"
	"encoding/json"
	"regexp"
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
	require.Equal(t, current, r, "the loop was always closed")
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
		require.Equal(t, resulttest.Sample(), r)
	}
}
