package handshake

import (
	"context"
	"io"
	"net"
	"time"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
)

// DialFunc makes a network connection, like the Dialer in the client library's options.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// dialSafely returns a connection whose methods do not panic.
func dialSafely(ctx context.Context, dial DialFunc, network, addr string) (_ safeConn, err error) {
	defer pipeline.Rescue("the dialer", &err)
	conn, err := dial(ctx, network, addr)
	return safeConn{conn: conn}, err
}

// safeConn turns the panics of a connection into errors.
type safeConn struct{ conn net.Conn }

func (c safeConn) Read(p []byte) (_ int, err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.Read(p)
}

func (c safeConn) Write(p []byte) (_ int, err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.Write(p)
}

func (c safeConn) Close() (err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.Close()
}

func (c safeConn) SetDeadline(t time.Time) (err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.SetDeadline(t)
}

func (c safeConn) SetReadDeadline(t time.Time) (err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.SetReadDeadline(t)
}

func (c safeConn) SetWriteDeadline(t time.Time) (err error) {
	defer pipeline.Rescue("the connection", &err)
	return c.conn.SetWriteDeadline(t)
}

func (c safeConn) NetConn() net.Conn { return c.conn }

// LocalAddr does not ask the connection, because the client library only prints the result.
func (safeConn) LocalAddr() net.Addr { return &net.TCPAddr{} }

// RemoteAddr returns an empty address if the connection has none, or panics.
func (c safeConn) RemoteAddr() net.Addr {
	peer := &net.TCPAddr{}
	_ = pipeline.Safely("the connection", func() error {
		if tcp, ok := c.conn.RemoteAddr().(*net.TCPAddr); ok && tcp != nil {
			peer = tcp
		}
		return nil
	})
	return peer
}

// maxWrappers limits how far tcpOf unwraps a connection, in case a wrapper returns itself.
const maxWrappers = 16

// lingerer is a TCP connection. With a linger of 0 its close is a reset, and -1 is the default.
type lingerer interface{ SetLinger(seconds int) error }

// tcpOf returns the TCP connection behind conn, or nil.
func tcpOf(conn net.Conn) lingerer {
	for range maxWrappers {
		switch c := conn.(type) {
		case lingerer:
			return c
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return nil
		}
	}
	return nil
}

// WithDeadlines adds deadlines to connections that have none, such as those through SSH. It puts a
// pipe in front of each. The goroutines of the pipe end with the connection.
func WithDeadlines(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialSafely(ctx, dial, network, addr)
		if err != nil {
			return nil, err
		}
		near, far := net.Pipe()
		relay := func(to, from net.Conn) {
			_, _ = io.Copy(to, from)
			_ = far.Close()
		}
		go relay(conn, far)
		go relay(far, conn)
		return pipedConn{near, conn}, nil
	}
}

type pipedConn struct {
	net.Conn
	behind net.Conn
}

func (c pipedConn) RemoteAddr() net.Addr { return c.behind.RemoteAddr() }
func (c pipedConn) NetConn() net.Conn    { return c.behind }

func (c pipedConn) Close() error {
	go func() { _ = c.behind.Close() }() // it writes to the tunnel, which may hang
	return c.Conn.Close()
}
