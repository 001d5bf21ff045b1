package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server may answer and yet refuse every lock, for example because it is full. That state ends with the next SET
// that it accepts, or with a probe. A script's success proves nothing: a renewal that finds no key writes nothing, and a
// full server still extends keys. But in a Cluster any success counts, so that one sick shard does not take the node down.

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
			c.probe(wire.WriteProbeArgs(wire.Command{Set: set}), pauseAfterScript)
			return
		}
	case wire.IsAboutKey(err) && isAnotherKey && now.Since(c.acceptedAt) < idlePeriod:
		return
	default:
		c.node.writeProbe, c.node.refusedAt = wire.WriteProbeArgs(r.cmd), now
		if c.node.refusals.Load() < maxErrors { // single refusals must not add up while the next probe has to wait
			c.probedAt = clock.Instant{}
		}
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
			n.Hooks.Refusing(nil)
		}
		return
	}
	if n.refusals.Load() < maxErrors && n.refusals.Add(1) == maxErrors {
		why := wire.Explain(err)
		n.refusing.Store(&why)
		n.rouse()
		n.Hooks.Refusing(why)
	}
}

// HasRefused reports whether the server has refused an acquire or a renewal, and has taken no write since.
func (n *Node) HasRefused() bool { return n.refusals.Load() > 0 }

const (
	writeProbePause  = 4 * time.Second        // from a refusal or a probe to the next of probeWrites, so a busy Locker sends none
	pauseAfterScript = 250 * time.Millisecond // between the probes that follow the success of a script
)

// probeWrites asks a refusing server whether it would accept the command that it has refused last. It is called whenever
// the server has told who it is.
func (c *conn) probeWrites() {
	n := c.node
	if n.refusing.Load() != nil && n.writeProbe != nil && !n.replica.Load() && n.Clock().Since(n.refusedAt) >= writeProbePause {
		c.probe(n.writeProbe, writeProbePause)
	}
}

// probe sends a write that changes nothing, unless the last one is more recent than pause, and forgets the refusals if
// the server allows it. Without a reply, or after another refusal, the state stays.
func (c *conn) probe(args []any, pause time.Duration) {
	n, now := c.node, c.node.Clock()
	if now.Since(c.probedAt) < pause {
		return
	}
	c.probedAt = now
	_ = n.Ask(args, now, func(reply wire.Value, err error) {
		if err == nil && wire.PassesWriteProbe(reply) && !n.replica.Load() { // with a reply, this is the reader
			n.countRefusal(nil)
		}
	})
}
