package resp

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzParsers(f *testing.F) {
	f.Add([]byte("*2\r\n$3\r\nget\r\n$1\r\nk\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		_, afterReply, err := ParseReply(data)
		if _, rest, ok, _ := ParseCommand(data); ok { // a command is a list of texts
			require.NoError(t, err)
			require.Equal(t, rest, afterReply)
		}
	})
}
