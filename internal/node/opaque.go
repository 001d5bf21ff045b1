package node

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/wire"
)

// maxStuck is how many pipelines may be stuck in a client before a node that is not watched stops dialing.
const maxStuck = 8

// opaqueClient is a client that hides its connections. It may sit on a pipeline for as long as its own
// settings allow, so each pipeline has a goroutine. The worker, the dials and those goroutines share it, so every field
// that changes is safe for concurrent use.
type opaqueClient struct {
	Client
	node  *Node
	group sync.WaitGroup // the goroutines that use the client; the worker waits for them before it exits
	busy  atomic.Int32   // how many pipelines have not come back
	ended atomic.Uint32  // the result of [Node.Ended] at the latest connect

	suspects suspects // see lane.go
	vetted   vetted   // see renaming.go

	// These are for a cluster.
	topology    atomic.Pointer[topology] // the latest that was discovered; nil if there was none
	discoveries atomic.Uint32            // counts the discoveries, so that each has routes of its own
	allowedKey  atomic.Pointer[string]   // the start of a key that the user may use; nil while the Prefix will do
}

// full reports whether so many pipelines are stuck in the client that the node must not dial. Those of suspects have a
// limit of their own.
func (o *opaqueClient) full() bool {
	busy := int(o.busy.Load() - o.suspects.open.Load())
	if busy >= maxDials {
		return true
	}
	return busy >= maxStuck && !o.node.watched.Load()
}

func (o *opaqueClient) send(ctx context.Context, commands ...[]any) ([]wire.Value, error) {
	return o.sendBy(ctx, o.Client, commands...)
}

// sendBy sends a pipeline through the client, or through one that it has for a server.
func (o *opaqueClient) sendBy(ctx context.Context, client Client, commands ...[]any) ([]wire.Value, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*o.node.Timeout)
	defer cancel()
	o.busy.Add(1)
	replies, unsent, err := pipeline(ctx, client, commands)
	if o.busy.Add(-1) >= maxStuck-1 {
		o.node.rouse() // it may be waiting for room to dial
	}
	return replies, blameHook(wire.Redact(err), unsent)
}

// ask is [opaqueClient.sendBy] for one command. It returns an error reply as an error, which is not redacted.
func (o *opaqueClient) ask(ctx context.Context, client Client, command []any) (wire.Value, error) {
	replies, err := o.sendBy(ctx, client, command)
	if err != nil {
		return wire.Value{}, err
	}
	return replies[0], replies[0].Err()
}

// keyDenied stands for the reply to a greeting's trial whose key a hook has refused, as an ACL may.
var keyDenied = wire.Value{Kind: wire.Failure, Text: "NOPERM no permissions to access this key"}

// greeter returns the sender of a greeting, in which only the last command may have a key.
func (o *opaqueClient) greeter(ctx context.Context) sender {
	return func(commands ...[]any) ([]wire.Value, error) {
		replies, err := o.send(ctx, commands...)
		last := len(commands) - 1
		if _, byHook := errors.AsType[hookError](err); byHook && wire.FirstKeyIndex(commands[last]) > 0 {
			if replies, err = o.send(ctx, commands[:last]...); err == nil {
				replies = append(replies, keyDenied)
			}
		}
		new(login).redactAll(replies)
		return replies, err
	}
}

// connect greets the server, and returns a connection over a new bridge. After one connection of the
// client has died, all its idle ones may be dead, which is not the fault of the server.
func (o *opaqueClient) connect(ctx context.Context) (*conn, error) {
	ended := o.node.Ended()
	idleMayBeDead := o.ended.Swap(ended) != ended
	for tries := 1; ; tries++ {
		if idleMayBeDead && o.shouldUseUpIdle() {
			o.useUpIdle(ctx)
		}
		c, err := o.greet(ctx)
		if err == nil {
			return c, nil
		}
		metDeadIdle := idleMayBeDead && wasClosed(err)
		if !metDeadIdle || tries == maxStuck {
			return c, err
		}
	}
}

// shouldUseUpIdle reports whether the client has room for more pipelines, and is not known to lead to a cluster. A
// discovery does without the dead servers of that.
func (o *opaqueClient) shouldUseUpIdle() bool {
	return o.busy.Load() < maxStuck && o.topology.Load() == nil
}

// greet meets a cluster or a single server. A wrapper does not show which, so its first server tells.
func (o *opaqueClient) greet(ctx context.Context) (*conn, error) {
	if o.showsPrimaries() || o.topology.Load() != nil {
		return o.greetCluster(ctx)
	}
	single, err := o.greetServer(ctx)
	if err != nil || !single.identity.inClusterMode() {
		return single, err
	}
	c, err := o.greetCluster(ctx)
	_, isOneServer := o.Client.(*redis.Client)
	discoveryRefused := err == nil && c.identity.server.Kind == wire.Failure
	if isOneServer && discoveryRefused {
		c.hangUp() // this client needs no topology to reach the server that it has asked
		return single, nil
	}
	single.hangUp()
	return c, err
}

func (o *opaqueClient) greetServer(ctx context.Context) (*conn, error) {
	c := newConn(o.node, nil)
	if err := c.greet(o.greeter(ctx)); err != nil {
		return nil, err
	}
	c.bridgeOver(o, o.pipelineToServer)
	return c, nil
}

// useUpIdle sends several pings at once, because the client would hand out its dead connections one
// after the other. It returns at the first reply.
func (o *opaqueClient) useUpIdle(ctx context.Context) {
	const pings = maxStuck - 1
	results := askEach(&o.group, pings, func(int) (wire.Value, error) {
		_, err := o.send(ctx, []any{"ping"})
		return wire.Value{}, err
	})
	for range pings {
		if (<-results).err == nil {
			return
		}
	}
}
