package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The kernel goes on sending what was written to a closed socket, with pauses that double, for about two minutes. So a
// command that was given up in a partition arrives after the partition, and after the release that should have undone
// it. Where that would do harm, the node resets the socket, which discards those bytes. Otherwise the node
// repeats the release instead.

// maxRepeating is about the longest pause that the kernel makes before it sends a closed socket's bytes again.
const maxRepeating = time.Minute

// resetIfHarmful resets the socket if its open commands had better not arrive. Otherwise they stay on their way, because
// a program may exit right after a release or a hold.
func (c *conn) resetIfHarmful() {
	if weightiest, hasBlocking := c.openCommands(); c.socket != nil && (weightiest == wire.Harmful || hasBlocking) {
		if weightiest == wire.Useful || !c.socket.Reset() {
			c.node.wasNotReset.Store(true)
		}
	}
}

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
// that the debt has waited, and may be lost too.
func (n *Node) planRepeats(d *Debt, now clock.Instant) {
	if d.MayStore && d.repeatUntil == (clock.Instant{}) && (n.Opaque() || n.wasNotReset.Load()) {
		d.repeatUntil = now.Add(min(2*now.Since(d.owedAt), maxRepeating))
	}
}
