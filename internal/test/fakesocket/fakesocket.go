// Package fakesocket gives a connection in memory what a Locker needs to lend it: a buffer like the kernel's, and perhaps TLS.
package fakesocket

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Socket keeps what has arrived until it is read, and tells whether there is anything.
type Socket struct {
	net.Conn
	FailsWrites atomic.Bool
	Deadlines   atomic.Int32           // how often a read deadline was set
	OnTimeout   atomic.Pointer[func()] // runs before a Read fails because its deadline had passed already

	news chan struct{}

	mu       sync.Mutex
	inbox    []byte
	gathers  bool
	failure  error
	deadline time.Time
}

// New reads conn until that ends.
func New(conn net.Conn) *Socket {
	s := &Socket{Conn: conn, news: make(chan struct{}, 1)}
	go func() {
		room := make([]byte, 1<<12)
		for n, err := conn.Read(room); err == nil; n, err = conn.Read(room) {
			s.Arrive(string(room[:n]))
		}
		s.change(func() { s.failure = io.EOF })
	}()
	return s
}

func (s *Socket) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	select {
	case s.news <- struct{}{}:
	default:
	}
}

// Arrive adds bytes as if the server had sent them.
func (s *Socket) Arrive(bytes string) { s.change(func() { s.inbox = append(s.inbox, bytes...) }) }

// Gather hides what arrives during f from Read, so that it comes as one packet.
func (s *Socket) Gather(f func()) {
	s.change(func() { s.gathers = true })
	defer s.change(func() { s.gathers = false })
	f()
}

// IsQuiet reports whether a Read would block.
func (s *Socket) IsQuiet() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.inbox) == 0 && s.failure == nil
}

func (s *Socket) Read(p []byte) (int, error) {
	for hasWaited := false; ; hasWaited = true {
		s.mu.Lock()
		n, failure, deadline := 0, s.failure, s.deadline
		if !s.gathers {
			n = copy(p, s.inbox)
		}
		s.inbox = s.inbox[n:]
		s.mu.Unlock()
		var expired <-chan time.Time
		switch {
		case n > 0:
			return n, nil
		case failure != nil:
			return 0, failure
		case deadline.IsZero():
		case time.Until(deadline) <= 0:
			if onTimeout := s.OnTimeout.Load(); onTimeout != nil && !hasWaited {
				(*onTimeout)()
			}
			return 0, os.ErrDeadlineExceeded
		default:
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-s.news:
		case <-expired:
		}
	}
}

func (s *Socket) Write(p []byte) (int, error) {
	if s.FailsWrites.Load() {
		return 0, syscall.EPIPE
	}
	return s.Conn.Write(p)
}

// SetReadDeadline also applies to a Read that is waiting.
func (s *Socket) SetReadDeadline(t time.Time) error {
	s.Deadlines.Add(1)
	s.change(func() { s.deadline = t })
	return nil
}

// SetDeadline sets both deadlines.
func (s *Socket) SetDeadline(t time.Time) error {
	_ = s.SetReadDeadline(t)
	return s.SetWriteDeadline(t)
}

// Tunnel is a proxy that ends TLS in front of a connection. Each write to Server makes a record.
type Tunnel struct {
	Client, Server *tls.Conn
	Socket         *Socket // below Client
}

// NewTunnel relays until either end is closed.
func NewTunnel(conn net.Conn) *Tunnel {
	near, far := net.Pipe()
	t := &Tunnel{Socket: New(tunnelEnd{near, conn.RemoteAddr()})}
	quickCurve := []tls.CurveID{tls.X25519}
	t.Client = tls.Client(t.Socket, &tls.Config{InsecureSkipVerify: true, CurvePreferences: quickCurve})
	t.Server = tls.Server(New(far), &tls.Config{Certificates: certificates(), CurvePreferences: quickCurve, SessionTicketsDisabled: true})
	relay := func(to, from net.Conn) {
		_, _ = io.CopyBuffer(struct{ io.Writer }{to}, from, make([]byte, 1<<12))
		_, _ = far.Close(), conn.Close()
	}
	go func() {
		if t.Server.Handshake() == nil { // first, because a goroutine that waits for its mutex would stop virtual time
			go relay(t.Server, conn)
		}
		relay(conn, t.Server)
	}()
	if t.Client.Handshake() != nil {
		panic("the handshake over a pipe has failed")
	}
	return t
}

type tunnelEnd struct {
	net.Conn
	remote net.Addr
}

func (e tunnelEnd) RemoteAddr() net.Addr { return e.remote }

var certificates = sync.OnceValue(func() []tls.Certificate {
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), &x509.Certificate{}
	signed, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		panic(err)
	}
	return []tls.Certificate{{Certificate: [][]byte{signed}, PrivateKey: key}}
})
