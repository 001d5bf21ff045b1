package node

import (
	"errors"
	"io"
	"testing"
	"time"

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
		require.EqualError(t, (&greeting{words: []byte(words)}).explain(io.EOF, false), want)
	}
	told := errors.New("not connected: NOAUTH")
	require.Equal(t, told, (&greeting{words: []byte("-NOAUTH\r\n")}).explain(told, false), "it is not said twice")
}

// The client's own limit and that of the node end together, and either may close the connection.
func TestANodeThatNeverGreetsIsToldAsNotConnected(t *testing.T) {
	inBubble(t, false, func(t *testing.T, b *bench) {
		b.set(func([]string) []byte { return []byte{} })
		b.cut()
		for range 50 {
			time.Sleep(time.Second)
			for _, a := range b.submit(Acquire, "set", "k").all() {
				require.Regexp(t, "not connected within |no answer for ", a.Err)
			}
		}
		require.Error(t, b.node.Submit(&Call{Class: Acquire}, b.node.Clock()))
	})
}
