package address

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// Secrets give the secrets of a node as they are now. They are called for each new connection, from several
// goroutines. A nil function leaves a secret as it is in the URL or in WithTLS.
type Secrets struct {
	Password         func() string
	SentinelPassword func() string
	Certificates     func(settings *tls.Config) // sets the authorities and the client certificate
}

// followPassword makes new connections to one server use the latest password that this server has accepted. A password
// may reach the client before the server has it, or be read while it is half written, so it is tried before it replaces
// the former one.
func followPassword(o *redis.Options, latest func() string) {
	if latest == nil {
		return
	}
	user, dial := o.Username, o.Dialer
	var accepted atomic.Pointer[string]
	accepted.Store(new(o.Password))
	o.CredentialsProvider = func() (string, string) { return user, *accepted.Load() }
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		password := latest()
		if password == *accepted.Load() {
			return conn, nil
		}
		works, err := tryPassword(ctx, conn, user, password)
		if err != nil {
			_ = conn.Close()
			return nil, wire.Redact(err)
		}
		if works {
			accepted.Store(&password)
		}
		return conn, nil
	}
}

// tryPassword reports whether the server accepts a login. After a refusal, conn can still be used for another login.
func tryPassword(ctx context.Context, conn net.Conn, user, password string) (works bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, ConnectLimit)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	login := []any{"auth", password}
	if user != "" {
		login = []any{"auth", user, password}
	}
	if _, err := conn.Write(wire.AppendCommand(nil, login)); err != nil {
		return false, cmp.Or(ctx.Err(), err)
	}
	reply, err := wire.NewReader(conn).Read()
	return reply.Kind == wire.Status, cmp.Or(ctx.Err(), err)
}
