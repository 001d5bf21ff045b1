package handshake

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheFirstWordsOfAServerSayWhyItCannotBeUsed(t *testing.T) {
	for words, want := range map[string]string{
		"":                                       "EOF",
		"+OK\r\n":                                "EOF",
		"-ERR max number of clients reached\r\n": "not connected: ERR max number of clients reached",
		"<!DOCTYPE HTML>\n<html>":                `not connected: this is no Redis server, it answered "<!DOCTYPE HTML>"`,
		"SSH-2.0-OpenSSH_9.2\r\n":                `not connected: this is no Redis server, it answered "SSH-2.0-OpenSSH_9.2"`,
		"\x15\x03\x01\x00\x02\x02\x46":           "not connected: the node speaks TLS, use rediss://",
	} {
		require.EqualError(t, (&recorder{words: []byte(words)}).explain(io.EOF, false), want)
	}
	told := errors.New("not connected: NOAUTH")
	require.Equal(t, told, (&recorder{words: []byte("-NOAUTH\r\n")}).explain(told, false), "it is not said twice")
}
