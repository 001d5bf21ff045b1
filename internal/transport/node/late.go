package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// The kernel goes on sending what was written to a closed socket, with pauses that double, for about two minutes. So a
// command that was given up in a partition arrives after the partition, and after the release that should have undone
// it. Where that would do harm, the node resets the socket, which discards those bytes. If the socket is hidden, the node
// repeats the release instead.

// maxRepeating is about the longest pause that the kernel makes before it sends a closed socket's bytes again.
const maxRepeating = time.Minute

// resetIfHarmful resets the socket if its open commands had better not arrive. Otherwise they stay on their way, because
// a program may exit right after a release or a hold.
func (c *conn) resetIfHarmful() {
	if late := c.weightiestOpen(); c.socket != nil && (late == wire.Blocking || late == wire.Harmful) {
		c.node.cannotReset.Store(!c.socket.Reset())
	}
}

func (c *conn) weightiestOpen() (late wire.Late) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.batches.all() {
		for i := range b.requests {
			late = max(late, b.requests[i].cmd.Late)
		}
	}
	return late
}

// planRepeats decides for how long a debt is repeated from its first answer on. The kernel's next try comes within the time
// that the debt has waited, and may be lost too.
func (n *Node) planRepeats(d *Debt, answered bool, now clock.Instant) {
	switch {
	case !answered:
		d.repeatUntil = clock.Instant{}
	case d.MayStore && d.repeatUntil == (clock.Instant{}) && (n.Opaque() || n.cannotReset.Load()):
		d.repeatUntil = now.Add(min(2*now.Since(d.owedAt), maxRepeating))
	}
}
