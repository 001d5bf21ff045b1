package fakesite

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakenode"
	"github.com/redlock-go/redlock/internal/test/resp"
)

// path is the way from a client to a server. A client is known by the user as which it logs in, because a dial does not tell it.
type path struct {
	user   string
	server *Server
}

// Block holds back all traffic between a user and these servers, until unblock is called. Dials succeed meanwhile.
func (s *Site) Block(user string, servers ...*Server) (unblock func()) {
	add := func(n int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, v := range servers {
			s.blocks[path{user, v}] += n
		}
		for _, c := range s.sockets {
			c.followBlocks()
		}
	}
	add(1)
	return func() { add(-1) }
}

// WithoutLogins calls f, and meanwhile ends each connection of the user that is still logging in. go-redis holds a mutex while it
// connects a subscription, so closing a Locker could otherwise wait for that mutex, which stops virtual time.
func (s *Site) WithoutLogins(user string, f func()) {
	s.Locked(func() {
		s.exiting[user] = true
		for _, c := range s.sockets {
			c.followExit()
		}
	})
	defer s.Locked(func() { delete(s.exiting, user) })
	f()
}

// SwapAddresses lets the addresses that lead to two servers lead to each other's server. Open connections stay.
func (s *Site) SwapAddresses(a, b *Server) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for addr, v := range s.routes {
		switch v {
		case a:
			s.routes[addr] = b
		case b:
			s.routes[addr] = a
		}
	}
}

// Dial connects to the server behind addr. It never uses the machine's network.
func (s *Site) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	s.Dials.Add(1)
	s.mu.Lock()
	v := s.routes[addr]
	if v == nil {
		s.mu.Unlock()
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: fakenode.ErrRefused}
	}
	delay := v.DialTime
	if v.Node.Dials() == 0 {
		delay = max(delay, v.FirstDialTime)
	}
	s.mu.Unlock()
	if delay > 0 {
		v.HadSlowDial.Store(true)
	}
	if delay > 0 && !clock.Sleep(ctx, delay) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
	}
	client, near := net.Pipe()
	c := &socket{
		Conn: client, site: s, peer: near, path: path{server: v}, up: v.Up.Branch(), down: v.Down.Branch(),
		remote: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(addr)),
	}
	s.Connections.Add(1)
	if err := v.Join(serverEnd{near, c}, c.up, c.down); err != nil {
		c.end()
		return nil, err
	}
	s.Locked(func() {
		s.sockets = slices.DeleteFunc(s.sockets, func(c *socket) bool { return c.hasEnded.Load() && s.blocks[c.path] == 0 })
		s.sockets = append(s.sockets, c)
	})
	return c, nil
}

// Subscriptions returns the server's ends of the open connections that have subscribed.
func (s *Site) Subscriptions() (ends []io.Closer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.sockets {
		if c.hasSubscribed.Load() && !c.hasEnded.Load() {
			ends = append(ends, serverEnd{c.peer, c})
		}
	}
	return ends
}

// BreakSubscriptions leaves all other connections open, like CLIENT KILL TYPE pubsub.
func (s *Site) BreakSubscriptions() {
	for _, c := range s.Subscriptions() {
		_ = c.Close() // a pipe's Close never fails
	}
}

// socket is the client's end of a connection. Like a TCP socket, it lets go-redis find out that the server has hung up.
type socket struct {
	net.Conn
	site     *Site
	path     path     // guarded by site.mu
	peer     net.Conn // the server's end
	up, down *fakenode.Link
	remote   net.Addr

	hasLoggedIn, hasSubscribed atomic.Bool
	isClosed                   atomic.Bool // by the client
	hasEnded                   atomic.Bool // either end has closed it
}

// followBlocks needs site.mu.
func (c *socket) followBlocks() {
	for _, l := range []*fakenode.Link{c.up, c.down} {
		if c.site.blocks[c.path] > 0 {
			l.Hold()
		} else {
			l.Free()
		}
	}
}

// followExit needs site.mu.
func (c *socket) followExit() {
	if c.site.exiting[c.path.user] && !c.hasLoggedIn.Load() {
		_ = serverEnd{c.peer, c}.Close() // a pipe's Close never fails
	}
}

func (c *socket) end() {
	if !c.hasEnded.Swap(true) {
		c.site.Connections.Add(-1)
	}
}

// noteLogin takes the first bytes that the client writes. Without a login, it has no name.
func (c *socket) noteLogin(p []byte) {
	switch args, _, _, _ := resp.ParseCommand(p); {
	case len(args) == 0 || !slices.Contains([]string{"hello", "auth", "client"}, args[0]):
		c.hasLoggedIn.Store(true)
	case len(args) > 3 && args[2] == "auth":
		c.site.Locked(func() {
			c.path.user = args[3]
			c.followBlocks()
			c.followExit()
		})
	}
}

func (c *socket) Write(p []byte) (int, error) {
	if !c.hasLoggedIn.Load() {
		c.noteLogin(p)
	}
	if bytes.Contains(p, []byte("\r\nsubscribe\r\n")) {
		c.hasSubscribed.Store(true)
	}
	return c.Conn.Write(p)
}

func (c *socket) Close() error {
	c.isClosed.Store(true)
	c.end()
	return c.Conn.Close()
}

func (c *socket) RemoteAddr() net.Addr                  { return c.remote }
func (c *socket) SyscallConn() (syscall.RawConn, error) { return rawSocket{c}, nil }

// rawSocket has no descriptor, so its methods only report the state of the socket.
type rawSocket struct{ socket *socket }

func (r rawSocket) Control(func(uintptr)) error {
	if r.socket.isClosed.Load() {
		return net.ErrClosed
	}
	return nil
}

func (r rawSocket) Read(func(uintptr) bool) error {
	if r.socket.hasEnded.Load() {
		return io.EOF
	}
	return nil
}

func (r rawSocket) Write(f func(uintptr) bool) error { return r.Read(f) }

// serverEnd is the other end of a socket.
type serverEnd struct {
	net.Conn
	client *socket
}

func (e serverEnd) Close() error {
	e.client.end()
	return e.Conn.Close()
}
