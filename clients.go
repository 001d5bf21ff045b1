package redlock

import (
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
	n := &node{name: name, client: client, timeout: timeout, clock: now}
	n.hash = hashOf(address.Canonical(name))
	n.connect = func(o remote.Options) *remote.Node { return remote.Open(o, nil) }
	n.attach(remote.NewPulse(now, timeout))
	return n
}

// openNode makes a node from tuned options, and a client for its subscriptions.
func openNode(
	name string, o *redis.Options, nodeTimeout time.Duration, now func() clock.Instant,
) (*node, *redis.Client) {
	if o.Dialer == nil {
		o.Dialer = address.Dialer(o.TLSConfig)
	}
	client := remote.NewSubscriber(o)
	n := newNode(name, client, nodeTimeout, now)
	n.connect = func(options remote.Options) *remote.Node { return remote.Open(options, o) }
	return n, client
}

// lendNode makes a node over a client owned by somebody else. If the client shows its settings, the
// node makes its own connections with them.
func lendNode(
	name string, client redis.UniversalClient, nodeTimeout time.Duration, now func() clock.Instant,
) (*node, *redis.Client) {
	if single, ok := client.(*redis.Client); ok {
		settings := address.Tuned(address.SettingsOf(single), nodeTimeout)
		if o := single.Options(); o.ReadTimeout < 0 || o.WriteTimeout < 0 { // given as -2: no deadlines
			settings.Dialer = remote.WithDeadlines(settings.Dialer)
		}
		return openNode(name, settings, nodeTimeout, now)
	}
	n := newNode(name, client, nodeTimeout, now)
	n.opaque = true
	n.connect = func(o remote.Options) *remote.Node { return remote.Over(o, client) }
	return n, nil
}

// polls reports that callers who wait at this node cannot be woken.
func (n *node) polls(cause error) {
	if log := n.observer.log; log != nil {
		log.Warn("redlock: waiting callers cannot be woken, so they poll", "node", n.name, "error", cause)
	}
}
