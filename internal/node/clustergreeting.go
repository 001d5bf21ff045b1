package node

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge to a cluster belongs to one topology, as a connection belongs to one run of a server. Any sign of another
// primary ends it, and the next greeting tells what has changed.

// errNoLoad stands for the reply to SCRIPT LOAD, which would reach only one server of a cluster.
const errNoLoad = wire.Error("ERR SCRIPT LOAD is not supported")

// errNoRoute is the reply to INFO of a cluster whose discovery needs a key that the user may use.
const errNoRoute = wire.Error("TRYAGAIN the cluster is asked who it is with the key of the first lock")

// greetCluster returns a connection to the primaries that it discovers. If they refuse that for good, the cluster
// poses as a server that refuses INFO.
func (o *opaqueClient) greetCluster(ctx context.Context) (*conn, error) {
	n := o.node
	c := newConn(n, nil)
	c.asked = n.Pulse.moment()
	found, discoveryErr := o.discoverTopology(ctx, &o.group)
	if discoveryErr != nil && !isRefusedTopology(discoveryErr) {
		return nil, discoveryErr
	}
	key := n.Prefix + greetingKey
	if found != nil {
		key = found.youngest().route
	}
	serving, err := o.tryScripts(ctx, c, key)
	if err != nil {
		return nil, err
	}

	cb := &clusterBridge{client: o, topology: found, checked: c.asked.clock}
	switch {
	case found != nil:
		c.identity = found.identity(serving)
	case wire.DeniesKey(discoveryErr) && o.allowedKey.Load() == nil:
		c.identity = refusing(errNoRoute)
		cb.seeksKey = true
	default:
		c.identity = refusing(wire.Error(discoveryErr.Error()))
	}
	c.identity.asked = c.asked.clock
	cb.identity = c.identity
	c.bridgeOver(o, cb.pipeline)
	if found == nil || found.isDegraded() {
		o.group.Go(func() { o.awaitChange(c.bridge, found) })
	}
	c.clustered = true
	c.out.single.Store(true) // the keys of several locks may lie on different servers
	return c, nil
}

// refusing returns the identity of a server that answers INFO with an error.
func refusing(why wire.Error) identity {
	return identity{server: wire.Value{Kind: wire.Failure, Text: why.Error()}}
}

// tryScripts finds out how c can call scripts, and whether the primary of a key takes commands now.
func (o *opaqueClient) tryScripts(ctx context.Context, c *conn, key string) (serving bool, err error) {
	n := o.node
	send := o.greeter(ctx)
	trial := n.Release.Trial(key)
	sent := n.Pulse.moment()
	replies, err := send(trial)
	if err != nil {
		return false, err
	}
	c.greetedIn = n.Pulse.moment().latency(sent)
	failure := replies[0].Err()
	c.out.scripting, err = wire.ScriptingOf(errNoLoad, failure, n.tryEval(send, trial))
	refusesOnlyScript := wire.UnknownScript(replies[0]) || wire.IsLasting(failure)
	return failure == nil || refusesOnlyScript, err
}

// awaitChange ends a bridge when a discovery finds another topology than was: a primary that was down is back or
// replaced, or the primaries no longer refuse to be discovered (was is nil).
func (o *opaqueClient) awaitChange(b *bridge, was *topology) {
	period := watchedProbe
	if was == nil {
		period = idlePeriod
	}
	for {
		select {
		case <-time.After(period):
		case <-b.ctx.Done():
			return
		}
		var questions sync.WaitGroup
		if found, err := o.discoverTopology(b.ctx, &questions); err == nil {
			if was == nil || !found.isLike(was) {
				b.conn.fail(errClusterChanged)
			}
		}
		questions.Wait() // or they would pile up on a hung server
	}
}
