package node

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/auth"
)

// login gets the credentials of one connection, and follows a provider that streams them. The client
// library would only pass new ones to connections that rest in its pool.
type login struct {
	rotated     func()                // fresh has been set
	fresh       atomic.Pointer[[]any] // an AUTH command that the server has yet to get
	unsubscribe auth.UnsubscribeFunc
}

const provider = "the credentials provider"

// begin returns the present credentials. The options take precedence as in the client library.
func (l *login) begin(ctx context.Context, o *redis.Options) (user, password string, err error) {
	defer rescue(provider, &err)
	switch {
	case o.StreamingCredentialsProvider != nil:
		var c auth.Credentials
		if c, l.unsubscribe, err = o.StreamingCredentialsProvider.Subscribe(l); err == nil {
			user, password = c.BasicAuth()
		}
	case o.CredentialsProviderContext != nil:
		return o.CredentialsProviderContext(ctx)
	case o.CredentialsProvider != nil:
		user, password = o.CredentialsProvider()
	default:
		user, password = o.Username, o.Password
	}
	return user, password, err
}

// OnNext takes new credentials from the provider.
func (l *login) OnNext(c auth.Credentials) {
	_ = safely(provider, func() error { // as in OnError
		user, password := c.BasicAuth()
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
func (l *login) OnError(error) {}

func (l *login) end() {
	if l.unsubscribe != nil {
		_ = safely(provider, l.unsubscribe)
	}
}
