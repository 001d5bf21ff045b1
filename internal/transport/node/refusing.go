package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A server may answer and yet refuse every lock, for example because it is full. That state ends with the next acquire or
// renewal that it accepts, or in an idle Locker with a probe.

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
	refused := n.refusals >= maxErrors
	if n.refusals = min(n.refusals+1, maxErrors); err == nil {
		n.refusals, n.leftReplica = 0, false
	}
	switch {
	case refused && err == nil:
		n.refusing.Store(nil)
	case !refused && n.refusals == maxErrors:
		why := wire.Explain(err)
		n.refusing.Store(&why)
		err = why
		n.rouse()
	default:
		return
	}
	n.Hooks.Refusing(err)
}

// writeProbePause is the least time from a refusal or a probe to the next probe. A busy Locker thus sends none.
const writeProbePause = 4 * time.Second

// probeWrites asks a refusing server whether it would accept the command that it has refused last. It is called whenever
// the server has told who it is. Without a reply, or after another refusal, the state stays.
func (c *conn) probeWrites() {
	n := c.node
	if n.refusals < maxErrors || n.writeProbe == nil || n.replica.Load() {
		return
	}
	now := n.Clock()
	if min(now.Since(n.refusedAt), now.Since(c.probedAt)) < writeProbePause {
		return
	}
	c.probedAt = now
	_ = n.Ask(n.writeProbe, now, func(reply wire.Value, err error) {
		if err == nil && wire.PassesWriteProbe(reply) && !n.replica.Load() { // with a reply, this is the reader
			n.countRefusal(nil)
		}
	})
}
