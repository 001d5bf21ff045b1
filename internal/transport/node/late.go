package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The kernel goes on sending what was written to a closed socket, with pauses that double, for about two minutes. So a
// command that was given up in a partition arrives after the partition, and after the release that should have undone
// it. Where that would do harm, the node resets the socket, which discards those bytes. But a reset ends at a proxy such as
// nginx, whose own kernel goes on sending, and the node cannot tell whether there is a proxy. So it also repeats the release.
// A late acquire thus locks a free key for two node timeouts, but for a TTL with over 16 permits, or if the partition returns.
// The node cannot tell which acquires are still on their way, so on a narrow link, hundreds of repeats can fill it for a minute.

// maxRepeating limits how long a release is repeated. It is about the longest pause before a kernel resends a closed socket's bytes.
const maxRepeating = time.Minute

// disarm is called when a connection ends with unanswered commands. If one of them could lock a key later, as an acquire can,
// disarm resets the socket, or for a bridge plans another rollback. It leaves releases and holds on their way, because the
// program may exit before it can send them again.
func (c *conn) disarm() {
	weightiest, hasBlocking := c.openCommands()
	switch {
	case weightiest < wire.Revocable && !hasBlocking:
	case c.bridge != nil:
		c.bridge.abandon()
	case weightiest != wire.Useful:
		c.socket.Reset()
	}
}

// abandon notes that a bridge is being closed while its pipelines may still store a token.
func (br *bridge) abandon() {
	n := br.conn.node
	br.abandonedAt.Store(new(n.Clock()))
	n.abandoned.Add(1)
	n.client.Go(func() {
		br.running.Wait()
		n.abandoned.Add(-1)
		n.rouse()
	})
}

// undo repeats the rollbacks for the keys of a pipeline that the client has returned after its bridge was abandoned. Suppose that
// an acquire loses a packet, and its rollback is answered on a new bridge. The acquire arrives after 205 ms, and would lock a free
// key until the rollback's next repeat. The planned repeats stay, because the client may have given up before the acquire arrived.
func (n *Node) undo(keys []string, abandonedAt clock.Instant) {
	n.mu.Lock()
	repeats := slices.Clone(n.ledger.repeats)
	n.mu.Unlock()
	sent := make(map[string]bool, len(keys))
	for _, key := range keys {
		sent[key] = true
	}
	for _, d := range repeats {
		if !d.MayStore || d.owedAt.Since(abandonedAt) < 0 {
			continue
		}
		d.courtesy = true
		if payment := newPayment(n, d); sent[payment.Key] || sent[AnyKey] {
			_ = n.Submit(payment, n.Clock())
		}
	}
}

// paysAll reports whether the node is stopping, and therefore sends every debt now and for the last time. While a closed bridge
// still has pipelines in the client, paysAll is false, because an acquire in them could arrive after the last rollback.
func (n *Node) paysAll() bool { return n.Stopping() && n.abandoned.Load() == 0 }

// openCommands returns the [wire.Late] that decides for all unanswered commands, and whether one of them is [wire.Blocking].
func (c *conn) openCommands() (weightiest wire.Late, hasBlocking bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.batches.all() {
		for i := range b.requests {
			late := b.requests[i].cmd.Late
			weightiest = max(weightiest, late)
			hasBlocking = hasBlocking || late == wire.Blocking
		}
	}
	return weightiest, hasBlocking
}

// planRepeats decides how long a rollback is repeated after its first answer. A kernel doubles its pauses, so an acquire that has
// been stuck for 5 s is resent within 5 s more. We allow twice that, in case this packet is lost too. The acquire was sent up to
// two node timeouts before the debt arose: first the acquire timed out, and then its rollback waited for a connection.
func (n *Node) planRepeats(d *Debt, now clock.Instant) {
	if d.MayStore && d.repeatUntil == (clock.Instant{}) {
		d.repeatUntil = now.Add(min(2*(now.Since(d.owedAt)+2*n.Timeout), maxRepeating))
	}
}
