package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A server may answer and yet refuse every lock, for example because it is full. It counts as refusing until it accepts a SET or a
// probe, which is a write that changes nothing. A successful script proves nothing, because a full server still extends keys.
//
// Among three nodes, a refusing server costs no more than a dead server, unless it is a key's gate. It can then lose one wake-up
// when it begins to refuse or pause. While full it may still grant readers and permits, but keeps no waiting list, so waiters
// poll up to 500 ms late and out of order, and readers can starve a writer.

// maxErrors is the number of errors in a row after which a node counts as refusing everything.
const maxErrors = 3

// countAnswer passes the reply to an acquire or renewal to countRefusal. It ignores an error about the key, such as WRONGTYPE, if
// the server has lately accepted another key. Otherwise a caller that retries one bad key would make the node count as refusing.
func (c *conn) countAnswer(r *request, err error) {
	call, now := r.call, c.arrival.Clock
	isAnotherKey := call.Key != c.accepted || call.Key == AnyKey
	switch {
	case err == nil:
		c.accepted, c.acceptedAt = call.Key, now
		if c.node.HasRefused() && r.callsScript() {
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

// countRefusal counts the errors in a row with which the server has answered acquires and renewals. A nil err resets the count.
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

// writeProbePause is how long probeWrites waits after a refusal or a probe. A busy Locker's own acquires keep testing the server,
// so only an idle Locker sends probes.
const writeProbePause = 4 * time.Second

// probeWrites asks a refusing server whether it would accept the command that it has refused last. It is called after each
// INFO, so that an idle Locker notices when the server has recovered.
func (c *conn) probeWrites() {
	n := c.node
	isRefusing := n.refusing.Load() != nil || n.Router != nil && n.HasRefused() // a Cluster adds up the refusals of its members
	if !isRefusing || n.writeProbe == nil || n.replica.Load() {
		return
	}
	if now := n.Clock(); min(now.Since(n.refusedAt), now.Since(c.probedAt)) >= writeProbePause {
		c.probe(n.writeProbe)
	}
}

// probe sends a write that changes nothing, unless an earlier probe is unanswered. If the server accepts the write, the node no
// longer counts as refusing.
func (c *conn) probe(args []any) {
	if c.probing.Swap(true) {
		return
	}
	n := c.node
	c.probedAt = n.Clock()
	q := newQuestion(args, func(a Answer) {
		c.probing.Store(false)
		hasMoved := n.Router != nil && wire.IsRedirection(a.Reply) // so this member can no longer be tried with that key
		passes := hasMoved || wire.PassesWriteProbe(a.Reply)
		if a.Err == nil && passes && !n.replica.Load() { // a reply comes on the reader, which owns the count
			n.countRefusal(nil)
		}
	})
	q.isLocal = true
	_ = n.Submit(&q.Call, c.probedAt) // it fails only if this connection is ending
}
