package redlock

import (
	"cmp"
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
)

// redisClient is the part of a client used by a node.
type redisClient interface {
	Pipeline() redis.Pipeliner
	Subscribe(ctx context.Context, channels ...string) *redis.PubSub
}

func newNode(name string, client redisClient, timeout time.Duration, now func() clock.Instant) *node {
	n := &node{name: name, client: client, timeout: timeout, clock: now, left: nothing}
	n.hash = hashOf(address.Canonical(name))
	n.connect = func(o remote.Options) *remote.Node { return remote.Open(o, nil, nil) }
	n.attach(remote.NewPulse(now, timeout))
	return n
}

// openNode makes a node and its own client from tuned options.
func openNode(
	name string, o *redis.Options, nodeTimeout time.Duration, now func() clock.Instant,
) (*node, *redis.Client) {
	if o.Dialer == nil {
		o.Dialer = o.NewDialer()
	}
	dialer := remote.NewDialer(o.Dialer, cmp.Or(o.Network, "tcp"), o.Addr, o.TLSConfig != nil)
	o.Dialer = dialer.Dial
	client := redis.NewClient(o)
	n := newNode(name, client, nodeTimeout, now)
	n.connect = func(o remote.Options) *remote.Node { return remote.Open(o, client, dialer) }
	return n, client
}

// lendNode makes a node over a client owned by somebody else. If the client shows its settings, the
// node gets its own client with the same settings. A client without deadlines (timeouts of -2) keeps
// its connections, because ours would set deadlines. SSH has none, for example.
func lendNode(
	name string, client redis.UniversalClient, nodeTimeout time.Duration, now func() clock.Instant,
) (*node, *redis.Client) {
	if single, ok := client.(*redis.Client); ok {
		if o := single.Options(); o.ReadTimeout >= 0 && o.WriteTimeout >= 0 {
			return openNode(name, address.Tuned(address.SettingsOf(single), nodeTimeout), nodeTimeout, now)
		}
	}
	n := newNode(name, client, nodeTimeout, now)
	n.hides = true
	n.connect = func(o remote.Options) *remote.Node { return remote.Over(o, client) }
	return n, nil
}
