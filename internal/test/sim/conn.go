package sim

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var (
	errRefused = errors.New("connection refused")
	errReset   = errors.New("connection reset by peer")
)

// conn is the client's end of a connection.
type conn struct {
	wire    *wire
	client  int
	session *session
	flow    flow         // upwards
	read    atomic.Int64 // bytes
	resets  atomic.Bool  // Close drops the data that has not reached the node

	mu       sync.Mutex
	inbox    []byte
	failure  error // after the inbox
	closed   bool
	deadline time.Time
	news     chan struct{} // 1 place
	buffer   sendBuffer
}

// dial connects a client to a node. It takes a round trip. It hangs while the link is blocked or
// the machine is down.
func (w *wire) dial(ctx context.Context, n *node, client int, on lane) (net.Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	n.log.add(w.up.nameOf(on), "dials")
	if err := w.lookUp(ctx); err != nil {
		return nil, err
	}
	f := w.flow(on)
	for _, l := range []*link{w.up, w.down} {
		if err := l.cross(ctx, f); err != nil {
			n.log.add(w.up.nameOf(on), "hears nothing")
			return nil, err
		}
	}
	c := &conn{wire: w, client: client, flow: f, news: make(chan struct{}, 1)}
	c.buffer.size = w.sendBuffer
	session, err := n.accept(c)
	switch {
	case errors.Is(err, errSilent):
		<-ctx.Done()
		return nil, ctx.Err()
	case err != nil:
		n.log.add(w.up.nameOf(on), "%v", err)
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	c.session = session
	return c, nil
}

func (c *conn) Read(b []byte) (int, error) {
	for {
		n, wait, err := c.take(b)
		if n > 0 || err != nil {
			c.breathe(err)
			return n, err
		}
		if wait == 0 {
			<-c.news
			continue
		}
		timer := time.NewTimer(wait)
		select {
		case <-c.news:
		case <-timer.C:
		}
		timer.Stop()
	}
}

// breathe delays the news of a broken connection a little, on each connection by another time.
// Otherwise several workers would hear of it at the same instant.
func (c *conn) breathe(err error) {
	if errors.Is(err, errReset) {
		time.Sleep(time.Microsecond + c.wire.down.slot + c.flow.slot)
	}
}

// take returns the data that has arrived. If there is none, it returns how long to wait, 0 for no
// limit.
func (c *conn) take(b []byte) (n int, wait time.Duration, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		return 0, 0, net.ErrClosed
	case len(c.inbox) > 0:
		n = copy(b, c.inbox)
		c.inbox = c.inbox[n:]
		c.read.Add(int64(n))
		return n, 0, nil
	case c.failure != nil:
		return 0, 0, c.failure
	case c.deadline.IsZero():
		return 0, 0, nil
	}
	if wait = time.Until(c.deadline); wait <= 0 {
		return 0, 0, os.ErrDeadlineExceeded
	}
	return 0, wait, nil
}

func (c *conn) Write(b []byte) (int, error) {
	if !c.awaitRoom() {
		return 0, os.ErrDeadlineExceeded
	}
	c.mu.Lock()
	closed, failure := c.closed, c.failure
	c.buffer.used += len(b)
	c.mu.Unlock()
	switch {
	case closed:
		return 0, net.ErrClosed
	case failure != nil:
		c.breathe(failure)
		return 0, failure
	}
	data := append([]byte(nil), b...)
	c.wire.up.send(&c.flow, func(late lateness) {
		if !c.wasReset() {
			c.session.receive(data, late)
		}
	}, c.cut)
	return len(b), nil
}

// arrive receives data or the end of the connection from the network.
func (c *conn) arrive(data []byte, failure error) {
	c.mu.Lock()
	c.inbox = append(c.inbox, data...)
	if c.failure == nil {
		c.failure = failure
	}
	c.buffer.used = 0
	c.buffer.changed()
	c.mu.Unlock()
	c.rouse()
}

func (c *conn) rouse() {
	select {
	case c.news <- struct{}{}:
	default:
	}
}

// IsQuiet lets a Locker lend the connection to a lone caller.
func (c *conn) IsQuiet() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.inbox) == 0 && c.failure == nil && !c.closed
}

// SetLinger with 0 makes Close reset the connection, as for a TCP socket.
func (c *conn) SetLinger(seconds int) error {
	c.resets.Store(seconds == 0)
	return nil
}

func (c *conn) wasReset() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closed && c.resets.Load()
}

// Close ends the connection on this side. Data written before still arrives, unless the connection is reset.
func (c *conn) Close() error {
	_ = c.SetWriteDeadline(time.Now().Add(goodbye))
	c.awaitRoom()
	c.mu.Lock()
	closed := c.closed
	c.closed = true
	c.buffer.changed()
	c.mu.Unlock()
	c.rouse()
	if !closed {
		c.wire.breaks.Add(1)
		c.wire.up.finish(&c.flow, func() { c.session.receive(nil, onTime) })
	}
	return nil
}

// cut breaks the connection. Both ends notice at once.
func (c *conn) cut() {
	c.session.kill()
	c.arrive(nil, errReset)
}

// SetReadDeadline moves the deadline forward by some ns, on each connection by another time. So
// workers that begin together do not time out at the same instant.
func (c *conn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(-time.Microsecond - c.wire.up.slot - c.flow.slot)
	}
	c.mu.Lock()
	c.deadline = t
	c.mu.Unlock()
	c.rouse()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) LocalAddr() net.Addr  { return &net.TCPAddr{} }
func (c *conn) RemoteAddr() net.Addr { return &net.TCPAddr{} }

// SyscallConn fails if the end of the connection has arrived. go-redis looks at an idle connection in this way, and
// then dials again without a word, so that a restart passes unseen.
func (c *conn) SyscallConn() (syscall.RawConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return idleSocket{}, c.failure
}

// idleSocket is a socket on which nothing has arrived.
type idleSocket struct{}

func (idleSocket) Control(func(uintptr)) error    { return nil }
func (idleSocket) Read(func(uintptr) bool) error  { return nil }
func (idleSocket) Write(func(uintptr) bool) error { return nil }

// failedConn hides a failed dial from the client's pool, as redlock.Open does. The pool would dial
// again and again. If nobody waits for it any more, the pool keeps it. Then SyscallConn lets it find
// out that the connection is dead.
type failedConn struct {
	*conn // nil
	err   error
}

func (c failedConn) Read([]byte) (int, error)              { return 0, fmt.Errorf("not connected: %w", c.err) }
func (c failedConn) Write([]byte) (int, error)             { return 0, fmt.Errorf("not connected: %w", c.err) }
func (c failedConn) SyscallConn() (syscall.RawConn, error) { return nil, c.err }
func (c failedConn) Close() error                          { return nil }
func (c failedConn) SetDeadline(time.Time) error           { return nil }
func (c failedConn) SetReadDeadline(time.Time) error       { return nil }
func (c failedConn) SetWriteDeadline(time.Time) error      { return nil }
