package address

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
)

// ConnectLimit is how long a look-up, a dial and a greeting may take together. It can be generous,
// because no call waits that long.
const ConnectLimit = lookup.Limit

// headStart is how long an address is tried alone: the least that RFC 8305 recommends.
const headStart = 100 * time.Millisecond

// allowSlowLookUps lets a dial outlast o.DialTimeout if the name server is slow. o must have a Dialer.
func allowSlowLookUps(o *redis.Options) *redis.Options {
	o.Dialer = lookup.Within(o.DialTimeout, o.Dialer, nil)
	o.DialTimeout = max(o.DialTimeout, ConnectLimit)
	return o
}

// Connect makes the connection to an IP address. Only tests replace it.
var Connect lookup.DialFunc = new(net.Dialer).DialContext

// Dialer returns the dialer for the node of a URL; settings is nil without TLS. The dialer of the
// client library would spend seconds on a dead address, and ignore ctx with TLS.
func Dialer(settings *tls.Config, resolver *lookup.Resolver) lookup.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if _, limited := ctx.Deadline(); !limited {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, ConnectLimit)
			defer cancel()
		}
		addrs, err := lookUp(ctx, resolver, network, addr)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		conn, err := dialAny(ctx, Connect, network, addrs)
		if err != nil || settings == nil {
			return conn, err
		}
		return handshake(ctx, conn, settings)
	}
}

func lookUp(ctx context.Context, resolver *lookup.Resolver, network, addr string) (addrs []string, err error) {
	if network == "unix" {
		return []string{addr}, nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := resolver.LookUp(ctx, host)
	for _, ip := range ips {
		addrs = append(addrs, net.JoinHostPort(ip.String(), port))
	}
	return addrs, err
}

// dialAny returns the first connection to any of the addresses, or else the first error. It dials an
// address when the one before has failed or has had its head start.
func dialAny(ctx context.Context, dial lookup.DialFunc, network string, addrs []string) (conn net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	for open := 0; open > 0 || len(addrs) > 0; {
		var next <-chan time.Time
		if len(addrs) > 0 {
			go func(addr string) {
				conn, err := dial(ctx, network, addr)
				results <- result{conn, err}
			}(addrs[0])
			open, addrs, next = open+1, addrs[1:], time.After(headStart)
		}
		select {
		case <-next:
		case r := <-results:
			switch open--; {
			case r.err != nil:
				err = cmp.Or(err, r.err)
			case conn != nil:
				_ = r.conn.Close()
			default:
				conn, addrs = r.conn, nil
				cancel()
			}
		}
	}
	if conn != nil {
		return conn, nil
	}
	return nil, err
}

func handshake(ctx context.Context, conn net.Conn, settings *tls.Config) (secure net.Conn, _ error) {
	defer func() {
		if secure == nil { // also if a callback of the settings panics
			_ = conn.Close()
		}
	}()
	client := tls.Client(conn, settings)
	if err := client.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	return client, nil
}
