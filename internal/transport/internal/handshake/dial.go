package handshake

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Dialer connects to one server. Its fields are set once, and its methods are safe for concurrent use.
type Dialer struct {
	Greeter         // its Settings must not be nil
	Borrowed bool   // Settings were copied from a client of the application, and do not come from a URL
	Rotated  func() // is called when the Login of a Socket has received new credentials

	Providing *atomic.Int32 // counts the logins that are waiting for their credentials; may be nil
}

// Socket is a connection that has logged in and greeted. Its methods do not panic.
type Socket struct {
	net.Conn
	Greeting Greeting
	Login    Login
	Origin   lookup.Origin

	IsQuiet   func() bool // reports whether the kernel has nothing to read; nil if the connection cannot tell
	HasTLS    bool        // so it may have read ahead, which IsQuiet does not see
	IsInDoubt func() bool // reports whether the next Read will wait for Sentinels; nil without those

	hasHungUp atomic.Bool
}

// maxGoodbye is how long HangUp waits, in real time.
const maxGoodbye = 100 * time.Millisecond

// HangUp closes the connection, and unsubscribes from the streaming credentials provider, if there is one. When it returns,
// reads and writes fail. It waits for maxGoodbye at most, because its caller may have to dial: on a full socket, TLS waits
// 5 s for room to say goodbye. A wrapper's Close or a provider that blocks for longer keeps a goroutine until it returns.
func (s *Socket) HangUp() {
	if s.hasHungUp.Swap(true) {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Close()
		s.Login.end()
	}()
	select {
	case <-done:
	case <-time.After(maxGoodbye):
	}
	_ = s.SetDeadline(time.Now()) // also if Close has returned, because a Sentinel set's own close may be the one that waits
}

// Reset ends the TCP connection so that the kernel discards what it has not delivered yet. It does nothing if a wrapper
// without a method NetConn hides the TCP connection. The caller must still hang up. The kernel sends a reset only
// once, so if it is lost, the server keeps the connection until its tcp-keepalive ends it.
func (s *Socket) Reset() {
	s.ResetOnClose(true)
	_ = pipeline.Safely("the connection", func() error {
		if tcp, ok := tcpOf(s.Conn).(*net.TCPConn); ok {
			return tcp.Close() // before TLS, whose close would wait for room to say goodbye
		}
		return nil
	})
}

// ResetOnClose says whether the kernel should reset the TCP connection when it is closed, also by the end of the process.
func (s *Socket) ResetOnClose(resets bool) {
	linger := -1
	if resets {
		linger = 0
	}
	_ = pipeline.Safely("the connection", func() error {
		if tcp := tcpOf(s.Conn); tcp != nil {
			return tcp.SetLinger(linger)
		}
		return nil
	})
}

// Dial connects, logs in and greets. It returns a [LateError] if that takes longer than limit.
func (d *Dialer) Dial(ctx context.Context, limit time.Duration) (*Socket, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var presumed string
	// go-redis's TLS dialer ignores ctx, so its look-up cannot be traced. Assume that it resolves the configured address.
	if d.Borrowed && d.Settings.TLSConfig != nil {
		presumed = d.Settings.Addr
	}
	traced, originOf := lookup.Trace(ctx, presumed)
	socket, err := dialSafely(traced, d.Settings.Dialer, cmp.Or(d.Settings.Network, "tcp"), d.Settings.Addr)
	if err != nil {
		return nil, Late(wire.Redact(err), limit) // err may quote a password if the dialer has logged in to a Sentinel
	}
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && trace.GotConn != nil { // the dialer may have ignored ctx
		trace.GotConn(httptrace.GotConnInfo{Conn: socket})
	}
	s := &Socket{Conn: socket, Login: Login{rotated: d.Rotated}, Origin: originOf(socket)}
	stop := context.AfterFunc(ctx, func() { _ = socket.Close() })
	if err = s.unwrap(socket.conn); err == nil {
		err = d.logIn(ctx, s)
	}
	if !stop() { // the end of ctx has closed the connection, so err says nothing about the node
		err = context.DeadlineExceeded
	}
	if err != nil {
		s.HangUp()
		return nil, Late(err, limit)
	}
	_ = socket.SetDeadline(time.Time{})
	return s, nil
}

// unwrap looks behind the two wrappers that a loan can allow for. Any other may keep bytes to itself, or ignore deadlines.
func (s *Socket) unwrap(conn net.Conn) (err error) {
	defer pipeline.Rescue("the connection", &err) // a dialer that has dropped its error returns a nil pointer
	if primary, ok := conn.(interface {
		NetConn() net.Conn
		IsInDoubt() bool
	}); ok {
		conn, s.IsInDoubt = primary.NetConn(), primary.IsInDoubt
	}
	if secure, ok := conn.(*tls.Conn); ok {
		conn, s.HasTLS = secure.NetConn(), true
	}
	s.IsQuiet = quietTestOf(conn)
	return nil
}

// logIn lends s to a temporary go-redis client, which logs in as d.Settings say, and sends the greeting through that client.
func (d *Dialer) logIn(ctx context.Context, s *Socket) error {
	g, settings := &recorder{Conn: s.Conn}, *d.Settings
	settings.ReadTimeout, settings.WriteTimeout = -1, -1 // ctx is the only limit
	client := safeClient(settings,
		func(context.Context, string, string) (net.Conn, error) { return g, nil },
		func(ctx context.Context) (string, string, error) {
			if d.Providing != nil {
				d.Providing.Add(1)
				defer d.Providing.Add(-1)
			}
			return s.Login.begin(ctx, d.Settings)
		},
		func() { s.Greeting.Asked = d.Pulse.Moment() }) // time the greeting's round trip from the end of the login
	defer func() { _ = client.Close() }()
	held := client.EphemeralConn()
	defer func() { _ = held.Close() }()
	send := func(commands ...[]any) ([]wire.Value, error) {
		replies, _, err := pipeline.Run(ctx, held, commands, nil)
		s.Login.redactAll(replies)
		secret := s.Login.HasPassword() || settings.OnConnect != nil // OnConnect may send a password too
		if err != nil && len(replies) == 0 {
			err = g.explain(err, secret)
		}
		if secret {
			err = wire.Redact(err)
		}
		return replies, err
	}
	return d.Greet(send, &s.Greeting)
}
