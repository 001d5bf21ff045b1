package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A server may answer and yet refuse every lock, for example because it is full. That state ends with the next SET
// that it accepts, or with a probe. A script's success proves nothing: a renewal that finds no key writes nothing, and a
// full server still extends keys. But in a Cluster any success counts, so that one sick shard does not take the node down.
//
// Among three nodes, such a server costs no more than a dead one, with these limits. A refusing node may still grant
// readers and permits. As a gate, it can lose one wake-up when it begins to refuse or pause, and while full it keeps no
// list, so waiters poll up to 500 ms late and out of order, and readers can starve a writer.

// maxErrors is the number of errors in a row after which a node counts as refusing everything.
const maxErrors = 3

// countAnswer is countRefusal for the reply to a call. An error about its key says nothing of the server if that has
// lately accepted another key.
func (c *conn) countAnswer(r *request, err error) {
	call, now := r.call, c.arrival.Clock
	isAnotherKey := call.Key != c.accepted || call.Key == AnyKey
	switch {
	case err == nil:
		c.accepted, c.acceptedAt = call.Key, now
		if c.node.HasRefused() && r.callsScript() && !c.node.IsCluster() {
			set := wire.Set{Key: wire.KeysOf(r.cmd.Args)[0]}
			c.probe(wire.WriteProbeArgs(wire.Command{Set: set}))
			return
		}
	case wire.IsAboutKey(err) && isAnotherKey && now.Since(c.acceptedAt) < idlePeriod:
		return
	default:
		c.node.writeProbe, c.node.refusedAt = wire.WriteProbeArgs(r.cmd), now
	}
	c.node.countRefusal(err)
}

// countRefusal notes whether the server answers every acquire and renewal with an error. err is that
// of the latest reply to one of them, or nil.
func (n *Node) countRefusal(err error) {
	if err == nil {
		n.leftReplica = false
		if n.HasRefused() && n.refusals.Swap(0) == maxErrors {
			n.refusing.Store(nil)
			n.rouse()
		}
		return
	}
	if n.refusals.Load() < maxErrors && n.refusals.Add(1) == maxErrors {
		n.refusing.Store(new(wire.Explain(err)))
		n.rouse()
	}
}

// HasRefused reports whether the server has refused an acquire or a renewal, and has taken no write since.
func (n *Node) HasRefused() bool { return n.refusals.Load() > 0 }

// writeProbePause is the least time from a refusal or a probe to the next of probeWrites. A busy Locker thus sends none.
const writeProbePause = 4 * time.Second

// probeWrites asks a refusing server whether it would accept the command that it has refused last. It is called whenever
// the server has told who it is.
func (c *conn) probeWrites() {
	n := c.node
	if n.refusing.Load() == nil || n.writeProbe == nil || n.replica.Load() {
		return
	}
	if now := n.Clock(); min(now.Since(n.refusedAt), now.Since(c.probedAt)) >= writeProbePause {
		c.probe(n.writeProbe)
	}
}

// probe sends a write that changes nothing, unless one is under way, and forgets the refusals if the server allows it.
// Without a reply, or after another refusal, the state stays.
func (c *conn) probe(args []any) {
	if c.probing.Swap(true) {
		return
	}
	n := c.node
	c.probedAt = n.Clock()
	_ = n.Ask(args, c.probedAt, func(reply wire.Value, err error) { // fails only if this connection is ending
		c.probing.Store(false)
		if err == nil && wire.PassesWriteProbe(reply) && !n.replica.Load() { // with a reply, this is the reader
			n.countRefusal(nil)
		}
	})
}
