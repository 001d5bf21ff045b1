//go:build !unix

package handshake

import "net"

// quietTestOf returns nil, because a look at a socket would block on Windows.
func quietTestOf(net.Conn) func() bool { return nil }
