package wire

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func read(t require.TestingT, stream string) Value {
	v, err := NewReader(strings.NewReader(stream)).Read()
	require.NoError(t, err, "%q", stream)
	return v
}

func TestRepliesAreReadAsTheyWereMeant(t *testing.T) {
	for stream, want := range map[string]Value{
		"+OK\r\n":                  {Kind: Status, Text: "OK"},
		"-ERR no\r\n":              {Kind: Failure, Text: "ERR no"},
		":-7\r\n":                  {Kind: Int, Int: -7},
		":9223372036854775807\r\n": {Kind: Int, Int: 9223372036854775807},
		"$-1\r\n":                  {},
		"*-1\r\n":                  {},
		"$0\r\n\r\n":               {Kind: Text},
		"$4\r\na\r\nb\r\n":         {Kind: Text, Text: "a\r\nb"},
		"_\r\n":                    {},
		"=5\r\ntxt:a\r\n":          {Kind: Text, Text: "a"},
		"%1\r\n+a\r\n:1\r\n":       {Kind: List, List: []Value{{Kind: Status, Text: "a"}, {Kind: Int, Int: 1}}},
		">1\r\n:1\r\n":             {Kind: Push, List: []Value{{Kind: Int, Int: 1}}},
		"*0\r\n":                   {Kind: List},
		"*2\r\n:1\r\n*1\r\n$1\r\nx\r\n": {Kind: List, List: []Value{{Kind: Int, Int: 1}, {Kind: List,
			List: []Value{{Kind: Text, Text: "x"}}}}},
	} {
		require.Equal(t, want, read(t, stream), "%q", stream)
	}
}

func TestOnlyAnInvalidationOfAllKeysTellsOfAFlush(t *testing.T) {
	require.True(t, read(t, ">2\r\n$10\r\ninvalidate\r\n_\r\n").TellsOfFlush())
	for _, stream := range []string{
		">2\r\n+invalidate\r\n*1\r\n+key\r\n", ">2\r\n+moving\r\n_\r\n", ">1\r\n+invalidate\r\n", "*2\r\n+invalidate\r\n_\r\n",
	} {
		require.False(t, read(t, stream).TellsOfFlush(), "%q", stream)
	}
}

func TestAnythingElseEndsTheConnection(t *testing.T) {
	for _, stream := range []string{
		"\r\n", "OK\r\n", "+OK\n", ":\r\n", ":1x\r\n", ":+1\r\n", ":9223372036854775808\r\n",
		":-9223372036854775809\r\n",
		"$-2\r\n", "$3\r\nabcd\r\n", "$2147483648\r\n", "*-2\r\n", "*1048577\r\n", "%524289\r\n", "_x\r\n", "#t\r\n",
		"*1\r\n>0\r\n", ">1048577\r\n", "=-1\r\n", strings.Repeat("%1\r\n", 20),
		strings.Repeat("*1\r\n", 20) + ":1\r\n", "+" + strings.Repeat("x", 3*maxLine),
	} {
		_, err := NewReader(strings.NewReader(stream)).Read()
		require.ErrorIs(t, err, ErrProtocol, "%.40q", stream)
	}
}

func TestTheEndOfTheStreamIsToldFromTheEndWithinAReply(t *testing.T) {
	_, err := NewReader(strings.NewReader("")).Read()
	require.Equal(t, io.EOF, err)
	for _, stream := range []string{"+O", "$3\r\nab", "$3\r\nabc", "*2\r\n:1\r\n", "*1\r\n", "$2000000\r\nabc"} {
		_, err := NewReader(strings.NewReader(stream)).Read()
		require.Equal(t, io.ErrUnexpectedEOF, err, "%q", stream)
	}
	broken := errors.New("broken")
	_, err = NewReader(iotest.ErrReader(broken)).Read()
	require.Equal(t, broken, err)
}

func TestATextThatIsTooLongIsAFailureOfItsReplyAlone(t *testing.T) {
	long := appendText(nil, strings.Repeat("x", maxText+1))
	r := NewReader(bytes.NewReader(append(long, ":1\r\n"...)))
	v, err := r.Read()
	require.NoError(t, err)
	require.Equal(t, Failure, v.Kind)
	v, err = r.Read()
	require.NoError(t, err)
	require.Equal(t, Value{Kind: Int, Int: 1}, v)
}

func TestATextMayBeLongerThanTheBuffer(t *testing.T) {
	text := strings.Repeat("abc", maxLine)
	require.Equal(t, text, read(t, string(appendText(nil, text))).Text)
}

func TestCommonRepliesCostNoAllocation(t *testing.T) {
	stream := "+OK\r\n$-1\r\n:1\r\n*3\r\n:1\r\n:2\r\n:3\r\n"
	src := strings.NewReader(stream)
	r := NewReader(src)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		src.Reset(stream)
		for range 4 {
			if _, err := r.Read(); err != nil {
				t.Error(err)
			}
		}
	}))
}

// FuzzReader feeds any bytes: nothing panics, and memory grows with what was sent, not with what was announced.
func FuzzReader(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nabc\r\n:1\r\n+OK\r\n-ERR\r\n$-1\r\n"))
	f.Add([]byte("*1048576\r\n$1073741824\r\n"))
	f.Add([]byte("$1048576\r\n"))
	f.Add([]byte("%1\r\n=5\r\ntxt:a\r\n_\r\n>2\r\n+invalidate\r\n_\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r := NewReader(bytes.NewReader(data))
		for {
			v, err := r.Read()
			if err != nil {
				break
			}
			for _, result := range []Result{ReadSet(v), ReadAcquire(v, 2), ReadRenewal(v), ReadRelease(v)} {
				if result.Blocked < 0 || result.Blocked > 1 || result.Fence < 0 {
					t.Fatalf("%+v", result)
				}
			}
			_, _ = Of(v.Any())
		}
		runtime.ReadMemStats(&after)
		const perByte = 256 // three bytes make an entry of a list, which is copied as the list grows
		if used := after.TotalAlloc - before.TotalAlloc; used > uint64(perByte*len(data)+4*maxLine) {
			t.Fatalf("%d bytes were allocated for %d", used, len(data))
		}
	})
}

func anyValue(depth int) *rapid.Generator[Value] {
	leaf := rapid.OneOf(
		rapid.Just(Value{}),
		rapid.Map(rapid.Int64(), func(i int64) Value { return Value{Kind: Int, Int: i} }),
		rapid.Map(rapid.String(), func(s string) Value { return Value{Kind: Text, Text: s} }),
		rapid.Map(rapid.StringMatching(`[A-Za-z ]{0,9}`), func(s string) Value { return Value{Kind: Status, Text: s} }),
		rapid.Map(rapid.StringMatching(`[A-Z]{1,9} [a-z ]{0,9}`), func(s string) Value {
			return Value{Kind: Failure,
				Text: s}
		}),
	)
	if depth == 0 {
		return leaf
	}
	return rapid.OneOf(leaf, rapid.Map(rapid.SliceOfN(anyValue(depth-1), 1, 4),
		func(l []Value) Value { return Value{Kind: List, List: l} }))
}

// AnyValue is for the tests that need package resp, which imports this one.
var AnyValue = anyValue
