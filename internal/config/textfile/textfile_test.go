package textfile

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
)

func FuzzEveryEncodingGivesTheSameText(f *testing.F) {
	f.Add("")
	f.Add("pä€🔒\uFFFD\r\n")
	f.Fuzz(func(t *testing.T, rest string) {
		Decode([]byte(rest)) // must not panic
		want := "a" + strings.ToValidUTF8(rest, "?")
		require.Equal(t, want, string(UTF8([]byte(want))))
		for _, text := range []string{mark + want, mark + mark + want} {
			for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
				for _, units := range []any{[]byte(text), utf16.Encode([]rune(text))} {
					data, err := binary.Append(nil, order, units)
					require.NoError(t, err)
					require.Equal(t, want, string(UTF8(data)), "% x", data)
				}
			}
		}
	})
}

func TestOtherBytesAreLeftAlone(t *testing.T) {
	for _, data := range []string{"", "a", "a\x00b\x00", "p\xe4ss", "\xff", "\xef\xbb"} {
		require.Equal(t, data, string(UTF8([]byte(data))))
		require.Equal(t, data, string(UTF8([]byte(mark+data))))
	}
}

func TestDamageInUTF16StaysVisible(t *testing.T) {
	require.Equal(t, "a\uFFFD", string(UTF8([]byte("\xff\xfea\x00b"))), "half a unit")
	require.Equal(t, "\uFFFDa", string(UTF8([]byte("\xff\xfe\x00\xd8a\x00"))), "half a pair")
}

func TestAllLinesEndAlike(t *testing.T) {
	require.Equal(t, "a\nb\nc\nd\n", string(Decode([]byte(mark+"a\r\nb\rc\r\n"+mark+"d\n"))))
}

func TestReadStopsAtItsLimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, make([]byte, 1<<20), 0o600))
	data, err := Read(path, 1)
	require.NoError(t, err)
	require.Len(t, data, 1<<20)
	require.NoError(t, os.Truncate(path, 1<<20+1))
	_, err = Read(path, 1)
	require.EqualError(t, err, "read "+path+": larger than the limit of 1 MiB")
}
