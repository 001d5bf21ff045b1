package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redlock-go/redlock/internal/wire"
)

// maxStuck is how many pipelines may be stuck in a client before a node that is not watched stops dialing.
const maxStuck = 8

// opaqueClient is a client that hides its connections. It may sit on a pipeline for as long as its own
// settings allow, so each pipeline has a goroutine.
type opaqueClient struct {
	Client
	node    *Node
	group   sync.WaitGroup
	busy    atomic.Int32            // pipelines that have not come back
	ended   atomic.Uint32           // node.Ended at the latest connect
	cluster atomic.Pointer[cluster] // by the latest census; nil if there was none
}

func (o *opaqueClient) full() bool {
	busy := int(o.busy.Load())
	return busy >= maxDials || busy >= maxStuck && !o.node.watched.Load()
}

func (o *opaqueClient) send(ctx context.Context, commands ...[]any) ([]wire.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*o.node.Timeout)
	defer cancel()
	o.busy.Add(1)
	replies, err := pipeline(ctx, o.Client, commands)
	if o.busy.Add(-1) >= maxStuck-1 {
		o.node.rouse() // it may be waiting for room to dial
	}
	return replies, wire.Redact(err)
}

// connect greets the server, and returns a connection over a new bridge. After one connection of the
// client has died, all its idle ones may be dead, which is not the fault of the server.
func (o *opaqueClient) connect(ctx context.Context) (*conn, error) {
	ended := o.node.Ended()
	stale := o.ended.Swap(ended) != ended
	for tries := 1; ; tries++ {
		if stale && o.busy.Load() < maxStuck && o.cluster.Load() == nil { // a census does without its dead servers
			o.useUpIdle(ctx)
		}
		c, err := o.greet(ctx)
		if err == nil || !stale || !wasClosed(err) || tries == maxStuck {
			return c, err
		}
	}
}

// greet meets a cluster or a single server. A wrapper does not show which, so its first server tells.
func (o *opaqueClient) greet(ctx context.Context) (*conn, error) {
	if _, spreads := o.Client.(reloader); spreads || o.cluster.Load() != nil {
		if c, err := o.greetCluster(ctx); !errors.Is(err, errNoCensus) {
			return c, err
		}
		return o.greetServer(ctx)
	}
	single, err := o.greetServer(ctx)
	if err != nil || !single.identity.inClusterMode() {
		return single, err
	}
	c, err := o.greetCluster(ctx)
	if errors.Is(err, errNoCensus) {
		return single, nil
	}
	single.hangUp()
	return c, err
}

func (o *opaqueClient) greetServer(ctx context.Context) (*conn, error) {
	c := newConn(o.node, nil)
	err := c.greet(func(commands ...[]any) ([]wire.Value, error) {
		replies, err := o.send(ctx, commands...)
		c.login.redactAll(replies)
		return replies, err
	})
	if err != nil {
		return nil, err
	}
	c.socket = newBridge(o, o.exchangeWithServer(c.identity.server.Kind == wire.Failure || c.identity.inClusterMode()))
	return c, nil
}

// useUpIdle sends several pings at once, because the client would hand out its dead connections one
// after the other. It returns at the first reply.
func (o *opaqueClient) useUpIdle(ctx context.Context) {
	pings := slices.Repeat([][]any{{"ping"}}, maxStuck-1)
	results := o.askEach(ctx, &o.group, pings)
	for range pings {
		if (<-results).err == nil {
			return
		}
	}
}
