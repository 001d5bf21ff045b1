package handshake

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// recorder records the server's first bytes while the client greets. A server may explain why it
// closes the connection, but the client reads this only after a successful write.
type recorder struct {
	net.Conn
	mu    sync.Mutex
	words []byte // the first bytes from the server
}

const maxWords = 256

func (g *recorder) Read(p []byte) (int, error) {
	n, err := g.Conn.Read(p)
	g.mu.Lock()
	if room := maxWords - len(g.words); n > 0 && room > 0 {
		g.words = append(g.words, p[:min(n, room)]...)
	}
	g.mu.Unlock()
	return n, err
}

func (g *recorder) Write(p []byte) (int, error) {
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
func (g *recorder) Close() error { return nil }

// explain returns a better reason than err if the server's first line tells one. If the server was
// given a secret, a line of another protocol is not quoted.
func (g *recorder) explain(err error, secret bool) error {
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
		return fmt.Errorf("not connected: %w, use rediss://", wire.ErrSpeaksTLS)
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

// AdviseOnTLS adds advice if the first connection fails without an explanation: perhaps only one side
// speaks TLS. kind ends the scheme of the node's URL.
func AdviseOnTLS(err error, speaksTLS bool, kind string) error {
	_, alien := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case speaksTLS && (IsTimeout(err) || alien):
		err = fmt.Errorf("%w (if the node does not speak TLS, use redis%s://)", err, kind)
	case IsTimeout(err): // some endpoints stay silent if they get plain text
		err = fmt.Errorf("%w (if the node speaks TLS, use rediss%s://)", err, kind)
	case !speaksTLS && pipeline.WasClosed(err):
		err = fmt.Errorf("%w (if the node speaks TLS, use rediss%s://; "+
			"if it is a proxy such as twemproxy, use the servers behind it; or it may have reached maxclients)", err, kind)
	default:
		return err
	}
	return wire.Mark(err, wire.ErrTellsOfTLS)
}

// IsTimeout reports whether err calls itself a timeout, as a [LateError] and the errors of package net do.
func IsTimeout(err error) bool {
	limit, timed := errors.AsType[interface {
		error
		Timeout() bool
	}](err)
	return timed && limit.Timeout()
}

// LateError is the fault of a node not connected in time.
type LateError struct{ After time.Duration }

func (e LateError) Timeout() bool        { return true }
func (e LateError) Is(target error) bool { return target == wire.ErrNoAnswer }

func (e LateError) Error() string {
	return fmt.Sprintf("not connected within %v", clock.Rounded(e.After))
}

// Late returns err, or a LateError if err is the end of a time limit. The result still blames the name server if err does.
func Late(err error, limit time.Duration) error {
	switch {
	case !IsLate(err):
		return err
	case wire.BlamesNameServer(err):
		return fmt.Errorf("%w; the look-up has not ended (%w)", LateError{limit}, wire.ErrSlowLookUp)
	}
	return LateError{limit}
}

// IsLate reports whether err is the end of a time limit.
func IsLate(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded)
}
