package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/internal/cluster"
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
	OwnClient  io.Closer // the node's Sentinels; closing them may block
	Subscriber io.Closer // the client that was made for the listener
}

// Hooks report the events of a Node.
type Hooks struct {
	node.Hooks
	Wake    func(message string) // a wake-up has arrived
	Missed  func()               // wake-ups may have been lost
	Polling func(cause error)    // the node cannot wake waiters; called once

	LogPrimary func(addr string, err error, down time.Duration) // Log for one of a Cluster's several primaries
}

// NewNode creates a node and its listener, but starts neither. The listener receives wake-ups on channel until ctx ends.
func (e Endpoint) NewNode(ctx context.Context, options node.Options, channel string, hooks Hooks) Node {
	lookUps := new(lookup.Watcher)
	n := Node{LookUps: lookUps, SentinelWait: e.sentinelWait()}
	options.Hooks, options.Explain = hooks.Hooks, lookUps.Explain
	options.Names = e.names
	if e.sentinels != nil {
		n.Sentinels, n.OwnClient = e.sentinels, e.sentinels
		options.Explain = func(err error) error { return lookUps.Explain(e.sentinels.Explain(err)) }
	}
	l := &listener.Listener{
		Options: options, Ctx: handshake.Subscribing(ctx), Channel: channel, Wake: hooks.Wake, Missed: hooks.Missed, Polls: hooks.Polling,
	}
	if e.cluster != nil {
		c := e.newCluster(options, hooks, lookUps)
		n.Commander, l.Node = c, c
		l.Client = func(channel string) (listener.Subscriber, error) { return c.Subscriber(channel) }
	} else {
		server, subscriber := e.newServer(options, lookUps)
		n.Commander, l.Node = server, server
		l.Client = func(string) (listener.Subscriber, error) {
			if tracked := server.TrackedClient(); tracked != nil && server.Opaque() {
				return tracked, nil
			}
			return subscriber, nil
		}
		if e.Client == nil {
			n.Subscriber = subscriber
		}
	}
	n.Options, n.Listener = options, l
	return n
}

func (e Endpoint) newServer(options node.Options, lookUps *lookup.Watcher) (_ *node.Node, subscriber redis.UniversalClient) {
	if e.Client != nil {
		return node.Over(options, e.Client), e.Client
	}
	subscriber = handshake.NewSubscriber(e.Settings)
	e.Settings.Dialer = lookUps.Watch(e.Settings.Dialer)
	if e.follows != nil {
		return node.Beside(options, e.Settings, e.follows), subscriber
	}
	return node.Open(options, e.Settings), subscriber
}

func (e Endpoint) newCluster(options node.Options, hooks Hooks, lookUps *lookup.Watcher) *cluster.Cluster {
	cfg := *e.cluster
	cfg.Options, cfg.LogPrimary = options, hooks.LogPrimary
	cfg.Settings = func(addr string) *redis.Options {
		settings := e.cluster.Settings(addr)
		settings.Dialer = lookUps.Watch(settings.Dialer)
		return settings
	}
	return cluster.New(cfg)
}

// Withdraw takes a channel off the waiting list of a key. If a wake-up was already on its way to this channel, the next waiter
// gets one. Like WakeNext and Tell, it may get lost, which only delays a waiter.
func (n *Node) Withdraw(key, channel string) {
	_ = n.Submit(node.Hint(node.Debt{Key: key, Token: channel, Channel: channel}), n.Clock())
}

// WakeNext wakes the first waiter in the list of a key. Nobody has the token.
func (n *Node) WakeNext(key, token string, wake wire.Wake) {
	_ = n.Submit(node.Hint(node.Debt{Key: key, Token: token, Wake: wake}), n.Clock())
}

// Tell sends another command about a waiting list, in order with those of Withdraw.
func (n *Node) Tell(args []any) { _ = n.Submit(node.Hint(node.Debt{Args: args}), n.Clock()) }

// Blame adds to an error about a key which server of the node has caused it, if the node has several.
func (n *Node) Blame(key string, err error) error {
	if c, ok := n.Commander.(*cluster.Cluster); ok {
		return c.Blame(key, err)
	}
	return n.BlameSentinels(err)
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
