package listener

import (
	"context"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// sampleTimeouts is how long [Listener.Sample] waits, in node timeouts.
const sampleTimeouts = 3

// Sample finds out which servers new connections reach. It opens n connections and one subscription, and returns the
// run_ids of their servers, the reason if all connections have failed, and otherwise the error of the
// subscription. It leaves out results that have not arrived within three node timeouts or before ctx ends. If the node is
// a Cluster, or its client hides its connections, Sample only subscribes.
//
// The connections are closed in the background, because a dialer may ignore its ctx.
func (s *Listener) Sample(ctx context.Context, n int) (runIDs []string, connect, subscribe error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	server, isOne := s.Node.(*node.Node)
	if !isOne || server.Opaque() {
		n = 0
	}
	told, failed := make(chan string, n), make(chan error, n)
	subscribed := make(chan error, 1) // the loop sets this variable to nil once it has received the result
	for range n {
		go visit(ctx, server, told, failed)
	}
	go func() { subscribed <- s.trySubscription(ctx) }()
	limit := s.Options.Pulse.Timer(sampleTimeouts * s.Options.Timeout)
	defer limit.Stop()
	var failures []error
	for ctx.Err() == nil {
		if len(runIDs)+len(failures) == n && subscribed == nil {
			break
		}
		select {
		case runID := <-told:
			runIDs = append(runIDs, runID)
		case err := <-failed:
			failures = append(failures, err)
		case subscribe = <-subscribed:
			subscribed = nil
		case <-limit.C:
			if limit.Over() {
				cancel()
			}
		case <-ctx.Done():
		}
	}
	switch cause := wire.Cause(subscribe); {
	case n > 0 && len(failures) == n:
		return nil, wire.Explain(failures[0]), nil
	case n == 0 && (cause == "auth" || cause == "tls"): // the subscription was the only new connection
		return nil, wire.Explain(subscribe), nil
	}
	return runIDs, nil, subscribe
}

// visit opens a new connection, and sends the server's run_id on the channel told, or the error on the
// channel failed. The connection stays open until ctx ends, so that a load balancer that counts connections chooses another
// server for the next connection.
func visit(ctx context.Context, server *node.Node, told chan<- string, failed chan<- error) {
	c, err := server.Dial(ctx, address.ConnectLimit)
	if err != nil {
		if ctx.Err() == nil {
			failed <- err
		}
		return
	}
	defer c.HangUp()
	told <- c.Greeting.Identity.RunID
	<-ctx.Done()
}

// trySubscription returns why a subscription fails. A timeout proves nothing, so it is not an error.
func (s *Listener) trySubscription(ctx context.Context) error {
	ctx = handshake.Subscribing(ctx)
	_, err := s.subscribe(ctx, s.Channel+"-check", func(sub *redis.PubSub) (bool, error) {
		_, err := sub.ReceiveTimeout(ctx, ListenPeriod)
		return err == nil, err
	})
	if handshake.IsTimeout(err) || ctx.Err() != nil {
		return nil
	}
	return err
}
