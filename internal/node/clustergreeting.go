package node

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge to a cluster belongs to one census, as a connection belongs to one run of a server. Any sign of another
// primary ends it, and the next greeting tells what has changed.

// errNoLoad stands for the reply to SCRIPT LOAD, which would reach only one server of a cluster.
const errNoLoad = wire.Error("ERR SCRIPT LOAD is not supported")

// errNoRoute is the reply to INFO of a cluster whose census needs a key that the user may use.
const errNoRoute = wire.Error("TRYAGAIN the cluster is asked who it is with the key of the first lock")

// greetCluster returns a connection to the primaries that a census finds. If they refuse that for good, the cluster
// poses as a server that refuses INFO.
func (o *opaqueClient) greetCluster(ctx context.Context) (*conn, error) {
	n, c := o.node, newConn(o.node, nil)
	c.asked = n.Pulse.moment()
	found, censusErr := o.census(ctx, &o.group)
	if censusErr != nil && !isRefusedCensus(censusErr) {
		return nil, censusErr
	}
	key := n.Prefix + greetingKey
	if found != nil {
		key = found.youngest().route
	}
	serving, err := o.tryScripts(ctx, c, key)
	if err != nil {
		return nil, err
	}

	x := &clusterExchange{client: o, cluster: found, checked: c.asked.clock}
	switch {
	case found != nil:
		c.identity = found.identity(serving)
	case wire.DeniesKey(censusErr) && o.allowedKey.Load() == nil:
		c.identity, x.seeksKey = refusing(errNoRoute), true
	default:
		c.identity = refusing(wire.Error(censusErr.Error()))
	}
	c.identity.asked = c.asked.clock
	x.identity = c.identity
	c.bridgeOver(o, x.exchange)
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
	n, send := o.node, o.greeter(ctx)
	trial, sent := n.Release.Trial(key), n.Pulse.moment()
	replies, err := send(trial)
	if err != nil {
		return false, err
	}
	c.greetedIn = n.Pulse.moment().latency(sent)
	failure := replies[0].Err()
	c.out.scripting, err = wire.ScriptingOf(errNoLoad, failure, n.tryEval(send, trial))
	return failure == nil || wire.UnknownScript(replies[0]) || wire.IsLasting(failure), err
}

// awaitChange ends a bridge when a census finds more than was: a primary that was down is back or replaced, or the
// primaries no longer refuse (was is nil).
func (o *opaqueClient) awaitChange(b *bridge, was *cluster) {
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
		if found, err := o.census(b.ctx, &questions); err == nil && (was == nil || !found.isLike(was)) {
			b.conn.fail(errClusterChanged)
		}
		questions.Wait() // or they would pile up on a hung server
	}
}
