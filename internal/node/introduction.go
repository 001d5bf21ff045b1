package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// introduction begins a batch. It passes on new credentials. If the server has lost the scripts, it
// loads them and sends INFO: behind a proxy, the server may have restarted. It also sends INFO while
// the connection is idle, and before other calls if the server could not say who it is.
func (c *conn) introduction(b []byte, slots []slot, now time.Duration) ([]byte, []slot) {
	n := c.node
	tell := func(args []any) { // if it fails, so do the calls that depend on it
		b, slots = wire.AppendCommand(b, args), append(slots, slot{call: ownCall(func(Answer) {})})
	}
	if auth := c.link.login.fresh.Swap(nil); auth != nil {
		tell(*auth)
	}
	forgot := n.forgot.Swap(false)
	again := forgot || !c.told.Load() && n.hasCalls()
	c.mu.Lock()
	asks := c.idle || again && !c.asking
	c.asking, c.idle = c.asking || asks, false
	c.mu.Unlock()
	if asks {
		c.asked = now
		b, slots = c.ask(b, slots)
	}
	if forgot && n.scripting == wire.Loaded {
		for _, s := range n.Scripts {
			tell(s.Load())
		}
	}
	return b, slots
}

func (n *Node) hasCalls() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.queuedCalls() > 0
}

// ask appends the question who the server is.
func (c *conn) ask(b []byte, slots []slot) ([]byte, []slot) {
	c.node.Pulse.hold()
	id, brief := identity{sent: c.node.Clock()}, c.told.Load()
	b = wire.AppendCommand(b, infoServer)
	slots = append(slots, slot{call: ownCall(func(a Answer) {
		id.server, id.err = a.Reply.Text, a.Reply.Err()
		if brief {
			c.met(id, a.Err)
		}
	})})
	if brief {
		return b, slots
	}
	return wire.AppendCommand(b, infoPersistence), append(slots, slot{call: ownCall(func(a Answer) {
		if a.Reply.Err() == nil {
			id.persistence = a.Reply.Text
		}
		c.met(id, a.Err)
	})})
}

// met takes the outcome of ask. err says why there is no reply.
func (c *conn) met(id identity, err error) {
	c.node.Pulse.letGo()
	c.mu.Lock()
	c.asking = false
	c.mu.Unlock()
	if err == nil {
		c.told.Store(c.node.meet(id))
		c.node.stir() // the next question may be due sooner than the worker expects
	}
}
