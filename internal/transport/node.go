package transport

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/listener"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/transport/internal/sentinel"
	"github.com/redlock-go/redlock/internal/transport/node"
)

// Node is a [node.Node], which carries calls and debts, with all that belongs to its endpoint.
type Node struct {
	*node.Node
	Listener     *listener.Listener // receives the wake-ups that the node publishes
	LookUps      *lookup.Watcher    // tells whether an error is due to a slow name server
	SentinelWait time.Duration      // see check.Suspicions

	// The owner must close these after Stop. Each may be nil.
	OwnClient  io.Closer // the node's client or Sentinels; closing it may block
	Subscriber io.Closer // the client that was made for the listener

	sentinels *sentinel.Set // nil unless the node is a Sentinel set from a URL
}

// Hooks report the events of a Node.
type Hooks struct {
	node.Hooks
	NoSentinel func(err error)      // no Sentinel names the primary; err is nil when that ends
	Wake       func(message string) // a wake-up has arrived
	Missed     func()               // wake-ups may have been lost
	Polling    func(cause error)    // the node cannot wake waiters; called once
}

// NewNode creates a node and its listener, but starts neither. The listener subscribes to channel until ctx ends at most.
func (e Endpoint) NewNode(ctx context.Context, options node.Options, channel string, hooks Hooks) Node {
	lookUps := cmp.Or(e.lookUps, new(lookup.Watcher))
	n := Node{LookUps: lookUps, SentinelWait: e.sentinelWait(), sentinels: e.sentinels}
	options.Hooks, options.Explain = hooks.Hooks, lookUps.Explain
	if e.sentinels != nil {
		n.OwnClient = e.sentinels
		options.Explain = func(err error) error { return lookUps.Explain(e.sentinels.Explain(err)) }
		e.sentinels.OnOutage(hooks.NoSentinel)
	}
	subscriber := e.Client
	if e.Client != nil {
		n.Node = node.Over(options, e.Client)
		if e.ownsClient {
			n.OwnClient = e.Client
		}
	} else {
		if e.Settings.Dialer == nil {
			e.Settings.Dialer = address.Dialer(e.Settings.TLSConfig)
		}
		subscriber = handshake.NewSubscriber(e.Settings)
		n.Subscriber = subscriber
		e.Settings.Dialer = lookUps.Watch(e.Settings.Dialer)
		if e.follows != nil {
			n.Node = node.Beside(options, e.Settings, e.follows)
		} else {
			n.Node = node.Open(options, e.Settings)
		}
	}
	n.Listener = &listener.Listener{
		Node: n.Node, Client: subscriber, Ctx: handshake.Subscribing(ctx), Channel: channel,
		Wake: hooks.Wake, Missed: hooks.Missed, Polls: hooks.Polling,
	}
	return n
}

// NoSentinel returns why none of the node's Sentinels names the primary. It returns nil if a Sentinel names the primary
// or may still do so, and if the node is not a Sentinel set from a URL.
func (n *Node) NoSentinel() error {
	if n.sentinels == nil {
		return nil
	}
	return n.sentinels.Err()
}

// Tenure returns for how long the Sentinels have named the node's primary, if they are known to have failed over to it.
func (n *Node) Tenure() (atLeast time.Duration, ok bool) {
	if n.sentinels == nil {
		return 0, false
	}
	return n.sentinels.Tenure()
}

// SentinelTrial is what a new client would get from one Sentinel.
type SentinelTrial = sentinel.Trial

// TrySentinels asks each Sentinel on a new connection. It returns nil if the node is not a Sentinel set from a URL.
func (n *Node) TrySentinels(ctx context.Context) []SentinelTrial {
	if n.sentinels == nil {
		return nil
	}
	return n.sentinels.Try(ctx)
}
