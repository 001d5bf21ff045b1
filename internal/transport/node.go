package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/listener"
	"github.com/redlock-go/redlock/internal/transport/internal/lookup"
	"github.com/redlock-go/redlock/internal/transport/internal/sentinel"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// Node bundles what redlock uses to talk to one node: a [Commander] for commands, a [Listener] for wake-ups, and their clients.
type Node struct {
	Commander
	node.Options
	Listener     Listener
	Sentinels    Sentinels       // nil unless the node is a Sentinel set from a URL
	LookUps      *lookup.Watcher // tells whether an error is due to a slow name server
	SentinelWait time.Duration   // how long the client waits for a hung Sentinel, if it is a go-redis failover client

	// The owner must close these after Stop. Each may be nil.
	OwnClient  io.Closer // the node's client or Sentinels; closing it may block
	Subscriber io.Closer // the client that was made for the listener
}

// Hooks report the events of a Node.
type Hooks struct {
	node.Hooks
	Wake    func(message string) // a wake-up has arrived
	Missed  func()               // wake-ups may have been lost
	Polling func(cause error)    // the node cannot wake waiters; called once
}

// NewNode creates a node and its listener, but starts neither. The listener receives wake-ups on channel until ctx ends.
func (e Endpoint) NewNode(ctx context.Context, options node.Options, channel string, hooks Hooks) Node {
	lookUps := cmp.Or(e.lookUps, new(lookup.Watcher))
	n := Node{LookUps: lookUps, SentinelWait: e.sentinelWait()}
	options.Hooks, options.Explain = hooks.Hooks, lookUps.Explain
	if e.sentinels != nil {
		n.Sentinels, n.OwnClient = e.sentinels, e.sentinels
		options.Explain = func(err error) error { return lookUps.Explain(e.sentinels.Explain(err)) }
	}
	var commander *node.Node
	subscriber := e.Client
	if e.Client != nil {
		commander = node.Over(options, e.Client)
		if e.ownsClient {
			n.OwnClient = e.Client
		}
	} else {
		subscriber = handshake.NewSubscriber(e.Settings)
		n.Subscriber = subscriber
		e.Settings.Dialer = lookUps.Watch(e.Settings.Dialer)
		if e.follows != nil {
			commander = node.Beside(options, e.Settings, e.follows)
		} else {
			commander = node.Open(options, e.Settings)
		}
	}
	n.Commander, n.Options = commander, options
	n.Listener = &listener.Listener{
		Node: commander, Client: subscriber, Ctx: handshake.Subscribing(ctx), Channel: channel,
		Wake: hooks.Wake, Missed: hooks.Missed, Polls: hooks.Polling,
	}
	return n
}

// BlameSentinels adds to a timeout for which Sentinels the node is waiting. It returns any other error as it is.
func (n *Node) BlameSentinels(err error) error {
	if n.Sentinels == nil || !errors.Is(err, wire.ErrNoAnswer) || errors.Is(err, wire.ErrOfSet) {
		return err
	}
	if why := n.Sentinels.Delay(); why != nil {
		return fmt.Errorf("%w: %w", err, why)
	}
	return err
}

// SentinelOverlap is for how long after a failover the former primary of a Sentinel URL can still grant and renew locks.
const SentinelOverlap = sentinel.Overlap

// SentinelTrial is the result of asking one Sentinel for the primary on a new connection.
type SentinelTrial = sentinel.Trial
