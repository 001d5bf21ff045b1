package node

import (
	"context"

	"github.com/redlock-go/redlock/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

// A bridge to a cluster belongs to one topology, as a connection belongs to one run of a server. Any sign of a
// different primary ends the bridge, and the next greeting finds out what has changed.

// errNoLoad is used in place of a reply to SCRIPT LOAD. That command is not sent to a cluster, because it would reach
// only one of the servers.
const errNoLoad = wire.Error("ERR SCRIPT LOAD is not supported")

// errNoRoute is used as a cluster's reply to INFO while the cluster cannot be discovered, because no key is known yet
// that the user has the right to.
const errNoRoute = wire.Error("TRYAGAIN the cluster is asked who it is with the key of the first lock")

// greetCluster discovers the primaries of the cluster, and returns a connection to them. If the servers permanently
// refuse the discovery, the cluster poses as a server that refuses INFO.
func (o *opaqueClient) greetCluster(ctx context.Context) (*conn, error) {
	n := o.node
	greeting := handshake.Greeting{Asked: n.Pulse.Moment()}
	if wasGreeted := o.isCluster.Swap(true); wasGreeted {
		o.reload() // whatever has gone wrong since, the client's map may lead to a server that is gone
	}
	found, discoveryErr := o.discoverTopology(ctx)
	if discoveryErr != nil && !isRefusedTopology(discoveryErr) {
		return nil, discoveryErr
	}
	key := n.Prefix + handshake.GreetingKey
	if found != nil {
		key = found.youngest().route
	}
	serving, err := o.tryScripts(ctx, &greeting, key)
	if err != nil {
		return nil, err
	}

	cb := &clusterBridge{client: o, topology: found, checked: greeting.Asked.Clock}
	switch {
	case found != nil:
		greeting.Identity = found.identity(serving)
	case wire.DeniesKey(discoveryErr) && o.allowedKey.Load() == nil:
		greeting.Identity = refusing(errNoRoute)
		cb.seeksKey = true
	default:
		greeting.Identity = refusing(wire.Error(discoveryErr.Error()))
	}
	c := newConn(n, greeting, new(handshake.Login))
	cb.identity = greeting.Identity
	c.bridgeOver(o, cb.pipeline)
	if greeting.Identity.InClusterMode() && !n.Trusted && ctx.Err() == nil {
		o.noteDates(c.bridge.ctx, found)
	} else if !n.Dates.HasDates() {
		o.witnesses.keepOnly(nil)
	}
	if found == nil || found.isDegraded() {
		o.Go(func() { o.awaitChange(c.bridge, found) })
	} else {
		o.Go(func() { o.refreshDates(c.bridge, found) })
	}
	c.clustered = true
	c.out.single.Store(true) // the keys of several locks may lie on different servers
	return c, nil
}

// refusing returns the identity of a server that answers INFO with an error.
func refusing(why wire.Error) wire.Identity {
	return wire.Identity{Server: wire.Value{Kind: wire.Failure, Text: why.Error()}}
}

// tryScripts notes in g how scripts can be called, and reports whether the primary of a key takes commands now.
func (o *opaqueClient) tryScripts(ctx context.Context, g *handshake.Greeting, key string) (serving bool, err error) {
	n := o.node
	send := handshake.Through(ctx, &o.Sender)
	trial := n.Release.Trial(key)
	sent := n.Pulse.Moment()
	replies, err := send(trial)
	if err != nil {
		return false, err
	}
	g.RoundTrip = n.Pulse.Moment().Latency(sent)
	failure := replies[0].Err()
	g.Scripting, err = wire.ScriptingOf(errNoLoad, failure, n.greeter().TryEval(send, trial))
	refusesOnlyScript := wire.UnknownScript(replies[0]) || wire.IsLasting(failure)
	return failure == nil || refusesOnlyScript, err
}

// awaitChange repeats the discovery until b ends, and ends b when it finds a topology that differs from was. This
// happens when a primary that was down is back or has been replaced. If was is nil, the servers had refused the
// discovery, and any successful discovery ends b.
func (o *opaqueClient) awaitChange(b *bridge, was *topology) {
	period := watchedProbe
	if was == nil {
		period = idlePeriod
	}
	for sleep(b.ctx, period) {
		if o.Busy() >= maxDials/2 { // the questions for a hung server must leave room for a dial
			continue
		}
		if found, err := o.discoverTopology(b.ctx); err == nil && (was == nil || !found.isLike(was)) {
			b.conn.fail(errClusterChanged)
		}
	}
}
