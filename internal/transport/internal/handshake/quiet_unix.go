//go:build unix

package handshake

import (
	"net"
	"syscall"
)

// quietTestOf returns [Socket.IsQuiet], or nil for TLS or any other wrapper, which may keep bytes to itself or ignore deadlines.
func quietTestOf(conn net.Conn) func() bool {
	switch conn := conn.(type) {
	case interface{ IsQuiet() bool }: // a network in memory
		return conn.IsQuiet
	case *net.TCPConn, *net.UnixConn:
		socket, err := conn.(syscall.Conn).SyscallConn()
		if err != nil {
			return nil
		}
		room := make([]byte, 1)
		peek := func(fd uintptr) { _, _, err = syscall.Recvfrom(int(fd), room, syscall.MSG_PEEK) } // Go's sockets never block
		return func() bool { return socket.Control(peek) == nil && err == syscall.EAGAIN }
	}
	return nil
}
