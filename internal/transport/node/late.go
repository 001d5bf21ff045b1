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

// maxRepeating is about the longest pause that the kernel makes before it sends a closed socket's bytes again.
const maxRepeating = time.Minute

// disarm deals with the open commands of a connection that ends, if they had better not arrive. Others stay on their way,
// because a program may exit right after a release or a hold.
func (c *conn) disarm() {
	weightiest, hasBlocking := c.openCommands()
	switch {
	case weightiest < wire.Revocable && !hasBlocking:
	case c.bridge != nil:
		c.node.undoAfter(c.bridge)
	case weightiest != wire.Useful:
		c.socket.Reset()
	}
}

// undoAfter waits in the background until the client has returned the pipelines of a closed bridge. After one lost packet
// their commands have run by then, and after their rollbacks. So it sends the rollbacks again at once, instead of leaving a
// free key locked until they are due. It sends copies, because the client may only have given up.
func (n *Node) undoAfter(br *bridge) {
	closedAt := n.Clock()
	n.abandoned.Add(1)
	n.client.Go(func() {
		br.running.Wait()
		n.mu.Lock()
		repeats := slices.Clone(n.ledger.repeats)
		n.mu.Unlock()
		for _, d := range repeats {
			if d.MayStore && d.owedAt.Since(closedAt) >= 0 {
				d.courtesy = true
				_ = n.Submit(newPayment(n, d), n.Clock())
			}
		}
		n.abandoned.Add(-1)
		n.rouse()
	})
}

// paysAll reports whether debts are sent before they are due, and only once, because the node is stopping. That waits
// for [Node.undoAfter].
func (n *Node) paysAll() bool { return n.Stopping() && n.abandoned.Load() == 0 }

// openCommands returns the largest [wire.Late] in the open batches, and whether any of them is Blocking.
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

// planRepeats decides at the first answer to a debt for how long it is repeated. The kernel's next try comes within the time
// that the command has waited, and may be lost too. The command is up to two node timeouts older than its debt: its own,
// and that of a rollback which has waited for a connection.
func (n *Node) planRepeats(d *Debt, now clock.Instant) {
	if d.MayStore && d.repeatUntil == (clock.Instant{}) {
		d.repeatUntil = now.Add(min(2*(now.Since(d.owedAt)+2*n.Timeout), maxRepeating))
	}
}
