//go:build unix

package handshake

import (
	"crypto/tls"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestASocketIsQuietOnlyWhileAReadWouldBlock(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	client, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer func() { _ = client.Close() }()
	server, err := listener.Accept()
	require.NoError(t, err)

	isQuiet := quietTestOf(client)
	hasNews := func() bool { return !isQuiet() }
	require.True(t, isQuiet())
	_, err = io.WriteString(server, "+")
	require.NoError(t, err)
	require.Eventually(t, hasNews, time.Minute, time.Millisecond)
	_, err = client.Read(make([]byte, 1))
	require.NoError(t, err, "the look has left the byte")
	require.True(t, isQuiet())
	require.NoError(t, server.Close())
	require.Eventually(t, hasNews, time.Minute, time.Millisecond)

	require.Nil(t, quietTestOf(tls.Client(client, &tls.Config{})))
	require.Nil(t, quietTestOf(struct{ net.Conn }{client}))

	socket, err := client.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	require.NoError(t, socket.Control(func(fd uintptr) { require.NoError(t, syscall.SetNonblock(int(fd), false)) }))
	require.Nil(t, quietTestOf(client), "a look would block")
}
