//go:build unix

package handshake

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// quietTestOf returns [Socket.IsQuiet], or nil for a wrapper.
func quietTestOf(conn net.Conn) func() bool {
	switch conn := conn.(type) {
	case interface{ IsQuiet() bool }: // a network in memory
		return conn.IsQuiet
	case *net.TCPConn, *net.UnixConn:
		socket, err := conn.(syscall.Conn).SyscallConn()
		var flags int
		if err == nil {
			_ = socket.Control(func(fd uintptr) { flags, _ = unix.FcntlInt(fd, unix.F_GETFL, 0) })
		}
		if flags&unix.O_NONBLOCK == 0 { // as after a dialer has called File().Fd() to set an option
			return nil
		}
		room := make([]byte, 1)
		peek := func(fd uintptr) { _, _, err = syscall.Recvfrom(int(fd), room, syscall.MSG_PEEK) }
		return func() bool { return socket.Control(peek) == nil && err == syscall.EAGAIN }
	}
	return nil
}
