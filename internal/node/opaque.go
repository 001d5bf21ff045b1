package node

import (
	"context"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/handshake"
	"github.com/redlock-go/redlock/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxStuck is how many pipelines may be stuck in a client before a node that is not watched stops dialing.
const maxStuck = 8

// opaqueClient is a client that hides its connections. The client may block on a pipeline for as long as its own
// settings allow, so each pipeline runs on a separate goroutine. The worker, the dials and the pipelines' goroutines
// share the opaqueClient, so every field that changes is safe for concurrent use.
type opaqueClient struct {
	pipeline.Sender
	node    *Node
	ended   atomic.Uint32 // the result of [Node.Ended] at the latest connect
	refused atomic.Bool   // a hook has ended the latest connection, so pings would only use up what the hook allows

	suspects suspects // see lane.go
	vetted   vetted   // see renaming.go

	// These are for a cluster.
	isCluster   atomic.Bool              // the client has been greeted as one
	topology    atomic.Pointer[topology] // the result of the latest successful discovery, or nil
	discoveries atomic.Uint32            // counts the discoveries, so that each discovery uses different routes
	allowedKey  atomic.Pointer[string]   // the start of a key that the user may use; if nil, routes begin with Prefix
	witnesses   witnesses                // see clusterdates.go
	reloads     reloader                 // see reload.go
}

// full reports whether so many pipelines are stuck in the client that the node must not dial. The pipelines of suspects
// are not counted, because they have their own limit, [maxAllHeldUp].
func (o *opaqueClient) full() bool {
	_, inLanes := o.suspects.count(o.node.Clock)
	busy := o.Busy() - inLanes
	if busy >= maxDials {
		return true
	}
	return busy >= maxStuck && !o.node.watched.Load() && !o.isCluster.Load() // the other servers of a cluster may answer
}

// connect greets the server, and returns a connection over a new bridge. After one of the client's connections has
// died, all its idle connections may be dead too. The server is not to blame for them, so connect tries again if a
// greeting meets a closed connection then.
func (o *opaqueClient) connect(ctx context.Context) (*conn, error) {
	ended := o.node.Ended()
	idleMayBeDead := o.ended.Swap(ended) != ended
	refused := o.refused.Swap(false)
	for tries := 1; ; tries++ {
		if idleMayBeDead && !refused && o.shouldUseUpIdle() {
			o.useUpIdle(ctx)
		}
		c, err := o.greet(ctx)
		if err == nil {
			return c, nil
		}
		metDeadIdle := idleMayBeDead && pipeline.WasClosed(err)
		// A slow look-up outlasts a pipeline, but the client keeps the connection for the next one.
		mayBeLookingUp := !o.node.Introduced() && handshake.IsLate(err)
		if !metDeadIdle && !mayBeLookingUp || tries == maxStuck {
			return c, err
		}
	}
}

// shouldUseUpIdle reports whether connect should call useUpIdle: the client must have room for more pipelines, and must
// not be known to lead to a cluster. A cluster needs no pings, because a discovery succeeds even if some of the
// cluster's servers are dead.
func (o *opaqueClient) shouldUseUpIdle() bool {
	return o.Busy() < maxStuck && o.topology.Load() == nil
}

// greet greets a cluster or a single server, and returns the connection. A wrapped client does not show which of the
// two it leads to, so greet finds out from the first server that answers.
func (o *opaqueClient) greet(ctx context.Context) (*conn, error) {
	if o.showsPrimaries() || o.topology.Load() != nil {
		return o.greetCluster(ctx)
	}
	if o.node.LatestRunID() == "" && o.spreadsKeys(ctx) { // a greeting would need an answer from all its servers
		info, err := o.askAny(ctx, func() (wire.Value, error) { return o.Ask(ctx, o.Client, wire.InfoServer) })
		if handshake.IsLate(err) {
			return nil, err
		}
		if id := (wire.Identity{Server: info}); id.InClusterMode() {
			return o.greetCluster(ctx)
		}
	}
	single, err := o.greetServer(ctx)
	if err != nil || !single.greeting.Identity.InClusterMode() {
		return single, err
	}
	c, err := o.greetCluster(ctx)
	_, isOneServer := o.Client.(*redis.Client)
	discoveryRefused := err == nil && c.greeting.Identity.Server.Kind == wire.Failure
	if isOneServer && discoveryRefused {
		c.hangUp() // this client needs no topology to reach the server that it has asked
		return single, nil
	}
	single.hangUp()
	return c, err
}

// spreadsKeys reports whether a wrapper hides a ClusterClient or a Ring. Only those refuse a transaction without keys,
// and no client sends anything for an empty one.
func (o *opaqueClient) spreadsKeys(ctx context.Context) bool {
	client, ok := o.Client.(redis.UniversalClient)
	refuses := false
	_ = pipeline.Safely("the client", func() error {
		refuses = ok && client.Watch(ctx, func(*redis.Tx) error { return nil }) != nil
		return nil
	})
	return refuses
}

func (o *opaqueClient) greetServer(ctx context.Context) (*conn, error) {
	greeting, err := o.node.greeter().Greet(handshake.Through(ctx, &o.Sender))
	if err != nil {
		return nil, err
	}
	c := newConn(o.node, greeting, new(handshake.Login))
	c.bridgeOver(o, o.pipelineToServer)
	return c, nil
}

// useUpIdle rids the client of dead idle connections. It sends several pings at once, because otherwise the client
// would hand out the dead connections one after the other. It returns at the first reply, or when all pings have
// failed.
func (o *opaqueClient) useUpIdle(ctx context.Context) {
	const pings = maxStuck - 1
	results := askEach(&o.Sender, pings, func(int) (wire.Value, error) {
		_, err := o.Send(ctx, []any{"ping"})
		return wire.Value{}, err
	})
	for range pings {
		if (<-results).err == nil {
			return
		}
	}
}

func newOpaqueClient(n *Node, client pipeline.Client) *opaqueClient {
	returned := func(busy int) {
		if busy >= maxStuck-1 {
			n.rouse() // the worker may be waiting for room to dial
		}
	}
	return &opaqueClient{node: n, Sender: pipeline.Sender{
		Client: client, Timeout: 2 * n.Timeout, Observe: noteNames, Returned: returned,
	}}
}
