package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// greeting records the server's first bytes while the client greets. A server may explain why it
// closes the connection, but the client reads this only after a successful write.
type greeting struct {
	net.Conn
	mu    sync.Mutex
	words []byte // the first bytes from the server
}

const maxWords = 256

func (g *greeting) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	g.mu.Lock()
	if room := maxWords - len(g.words); n > 0 && room > 0 {
		g.words = append(g.words, p[:min(n, room)]...)
	}
	g.mu.Unlock()
	return n, err
}

func (g *greeting) Write(p []byte) (int, error) {
	n, err := g.Conn.Write(p)
	if err != nil {
		_ = g.SetReadDeadline(time.Now().Add(pulse.Period))
		var words [maxWords]byte
		_, unread := g.Read(words[:])
		if alert, ok := errors.AsType[*net.OpError](unread); ok && alert.Op == "remote error" { // a TLS alert
			return n, alert
		}
	}
	return n, err
}

// Close leaves the connection open, because it outlives the client that greets.
func (g *greeting) Close() error { return nil }

// explain returns a better reason than err if the server's first line tells one. If the server was
// given a secret, a line of another protocol is not quoted.
func (g *greeting) explain(err error, secret bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	line, _, _ := strings.Cut(string(g.words), "\n")
	line = strings.TrimSuffix(line, "\r")
	const kinds = "+-:$*_,#!=(%~>|" // a reply begins with one of them
	switch {
	case line == "":
		return err
	case line[0] == '-' && tellsMore(wire.Error(line[1:]), err):
		return &wire.Unreached{Err: wire.Error(line[1:])}
	case line[0] == tlsAlert:
		return errors.New("not connected: the node speaks TLS, use rediss://")
	case !strings.Contains(kinds, line[:1]) && secret:
		return errors.New("not connected: this is no Redis server")
	case !strings.Contains(kinds, line[:1]):
		return fmt.Errorf("not connected: this is no Redis server, it answered %.40q", line)
	}
	return err
}

// tellsMore reports whether the server's answer to HELLO explains a failure better than err. The client
// can do without HELLO, so a later refusal is the reason unless HELLO has found the password wrong.
func tellsMore(hello wire.Error, err error) bool {
	if wire.Barred(hello) || strings.Contains(err.Error(), hello.Error()) {
		return false
	}
	_, refused := errors.AsType[redis.Error](err)
	return !refused || redis.HasErrorPrefix(hello, "WRONGPASS")
}

const tlsAlert = 0x15 // begins the answer of a TLS server to plain text

// mismatch adds advice if the first connection fails without an explanation: perhaps only one side
// speaks TLS. kind ends the scheme of the node's URL.
func mismatch(err error, speaksTLS bool, kind string) error {
	late, timed := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	_, alien := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case speaksTLS && (timed && late.Timeout() || alien):
		return fmt.Errorf("%w (if the node does not speak TLS, use redis%s://)", err, kind)
	case !speaksTLS && wasClosed(err):
		return fmt.Errorf("%w (if the node speaks TLS, use rediss%s://; "+
			"if it is a proxy such as twemproxy, use the servers behind it)", err, kind)
	}
	return err
}

// wasClosed reports whether the other side closed an established connection.
func wasClosed(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && (op.Op == "dial" || op.Timeout()) {
		return false
	}
	code, system := errors.AsType[syscall.Errno](err)
	return system && !code.Timeout() || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.ErrClosedPipe)
}
