package wire_test

import (
	"bytes"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/redlock-go/redlock/internal/test/resp"
	"github.com/redlock-go/redlock/internal/wire"
)

func checkRoundTrip(t *rapid.T) {
	v := wire.AnyValue(3).Draw(t, "value")
	b := resp.AppendReply(nil, v)
	for _, src := range []io.Reader{bytes.NewReader(b), iotest.OneByteReader(bytes.NewReader(b))} {
		got, err := wire.NewReader(src).Read()
		require.NoError(t, err)
		require.Equal(t, v, got)
	}
	got, rest, err := resp.ParseReply(append(b, "more"...))
	require.NoError(t, err)
	require.Equal(t, v, got)
	require.Equal(t, "more", string(rest))
}

func TestWhatIsWrittenIsRead(t *testing.T) { rapid.Check(t, checkRoundTrip) }

func FuzzRoundTrip(f *testing.F) { f.Fuzz(rapid.MakeFuzz(checkRoundTrip)) }

func TestCommandsAreParsedAsTheyWereWritten(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		args := rapid.SliceOfN(rapid.String(), 1, 6).Draw(t, "args")
		boxed := make([]any, len(args))
		for i, a := range args {
			boxed[i] = a
		}
		b := wire.AppendCommand(nil, boxed)
		for cut := range len(b) {
			_, _, ok, err := resp.ParseCommand(b[:cut])
			require.NoError(t, err)
			require.False(t, ok, "incomplete")
		}
		got, rest, ok, err := resp.ParseCommand(append(b, "rest"...))
		require.NoError(t, err)
		require.True(t, ok)
		require.Equal(t, args, got)
		require.Equal(t, "rest", string(rest))
	})
	require.Equal(t, "*3\r\n$1\r\na\r\n$2\r\n-7\r\n$2\r\n12\r\n", string(wire.AppendCommand(nil, []any{"a", -7, int64(12)})))
	require.Panics(t, func() { wire.AppendCommand(nil, []any{1.5}) })
}
