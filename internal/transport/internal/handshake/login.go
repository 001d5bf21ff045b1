package handshake

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"

	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// Login gets the credentials of one connection, and follows a provider that streams them. The client
// library would only pass new ones to connections that rest in its pool. The zero Login knows no password.
type Login struct {
	rotated     func()                // fresh has been set
	fresh       atomic.Pointer[[]any] // an AUTH command that the server has yet to get
	unsubscribe auth.UnsubscribeFunc

	mu        sync.Mutex
	passwords [2]string // the latest and the one before, which the server may still be using
}

const provider = string(wire.ErrProvider)

// begin returns the present credentials. The options take precedence as in the client library.
func (l *Login) begin(ctx context.Context, o *redis.Options) (user, password string, err error) {
	defer pipeline.Rescue(provider, &err)
	switch {
	case o.StreamingCredentialsProvider != nil:
		var c auth.Credentials
		if c, l.unsubscribe, err = l.subscribe(ctx, o.StreamingCredentialsProvider); err == nil {
			user, password = c.BasicAuth()
		}
	case o.CredentialsProviderContext != nil:
		user, password, err = o.CredentialsProviderContext(ctx)
	case o.CredentialsProvider != nil:
		user, password = o.CredentialsProvider()
	default:
		user, password = o.Username, o.Password
	}
	l.remember(password)
	return user, password, err
}

// subscribe waits for the first credentials of p. It gives up when ctx ends only if p takes a ctx.
func (l *Login) subscribe(ctx context.Context, p auth.StreamingCredentialsProvider) (auth.Credentials, auth.UnsubscribeFunc, error) {
	if p, ok := p.(auth.ContextStreamingCredentialsProvider); ok {
		return p.SubscribeWithContext(ctx, l)
	}
	return p.Subscribe(l)
}

// OnNext takes new credentials from the provider.
func (l *Login) OnNext(c auth.Credentials) {
	_ = pipeline.Safely(provider, func() error { // as in OnError
		user, password := c.BasicAuth()
		l.remember(password)
		command := []any{"auth", user, password}
		if user == "" {
			command = []any{"auth", password}
		}
		l.fresh.Store(&command)
		l.rotated()
		return nil
	})
}

// OnError does nothing. The connection works for as long as the server accepts the old credentials,
// and the next connection reports the provider's error.
func (l *Login) OnError(error) {}

// TakeAuth returns the AUTH command for credentials that the server has yet to get, or nil. Only one goroutine may call it.
func (l *Login) TakeAuth() []any {
	if l.fresh.Load() == nil {
		return nil
	}
	return *l.fresh.Swap(nil)
}

func (l *Login) end() {
	if l.unsubscribe != nil {
		_ = pipeline.Safely(provider, l.unsubscribe)
	}
}

func (l *Login) remember(password string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.passwords = [2]string{password, l.passwords[0]}
}

// HasPassword reports whether the server may have been given a password.
func (l *Login) HasPassword() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.passwords != [2]string{}
}

// minDistinct is the length from which a password is not mistaken for a word of an error. Those words
// decide what the node does next, so they must stay.
const minDistinct = 9

// Redact removes credentials from the reply to a command other than the login.
func (l *Login) Redact(v *wire.Value) {
	l.redactAll(v.List)
	if v.Kind != wire.Failure {
		return
	}
	v.Text = wire.RedactReply(v.Text)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, password := range l.passwords {
		if len(password) >= minDistinct {
			v.Text = strings.ReplaceAll(v.Text, password, "[password]")
		}
	}
}

func (l *Login) redactAll(replies []wire.Value) {
	for i := range replies {
		l.Redact(&replies[i])
	}
}
