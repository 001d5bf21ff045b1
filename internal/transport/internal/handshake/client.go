package handshake

import (
	"context"
	"net"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
)

// safeClient returns a client with the settings of o. It gets its connections from dial and its
// credentials from credentials, and calls loggedIn when a connection is ready for its first command.
func safeClient(
	o redis.Options, dial DialFunc, credentials func(context.Context) (string, string, error), loggedIn func(),
) *redis.Client {
	o.Dialer, o.CredentialsProviderContext, o.StreamingCredentialsProvider = dial, credentials, nil
	onConnect := o.OnConnect
	o.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		if onConnect != nil {
			if err := pipeline.Safely("OnConnect", func() error { return onConnect(ctx, conn) }); err != nil {
				return err
			}
		}
		loggedIn()
		return nil
	}
	return redis.NewClient(&o)
}

// NewSubscriber returns a client for subscriptions whose ctx comes from [Subscribing]. A subscribed connection cannot
// send AUTH, so it keeps its first credentials until the server closes it.
func NewSubscriber(o *redis.Options) *redis.Client {
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialSafely(ctx, o.Dialer, network, addr)
		if life, ok := ctx.Value(subscribing{}).(context.Context); ok && err == nil {
			return tiedConn{conn, context.AfterFunc(life, func() { _ = conn.Close() })}, nil
		}
		return conn, err
	}
	credentials := func(ctx context.Context) (string, string, error) {
		l := &Login{rotated: func() {}}
		defer l.end()
		return l.begin(ctx, o)
	}
	return safeClient(*o, dial, credentials, func() {})
}

type subscribing struct{}

// Subscribing returns a ctx for a subscription. A client from [NewSubscriber] closes the subscription's connection
// when the given context ends, because go-redis ignores cancellation while it reads or logs in.
func Subscribing(life context.Context) context.Context {
	return context.WithValue(life, subscribing{}, life)
}

// tiedConn is a connection that is closed when the context given to [Subscribing] ends.
type tiedConn struct {
	net.Conn
	untie func() bool // cancels the automatic close; returns false if that close has begun
}

func (c tiedConn) Close() error {
	first := c.untie()
	if err := c.Conn.Close(); first {
		return err
	}
	return nil // the end of the context has closed the connection too, so the error of closing it twice is ignored
}
