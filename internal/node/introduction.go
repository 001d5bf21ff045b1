package node

import (
	"cmp"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// introduction begins a batch. On a new connection it loads the scripts. It does so again, with
// INFO, if the server has lost them: behind a proxy, the server may have restarted. It sends INFO
// while the connection is idle, and before other calls if the server could not say who it is.
func (c *conn) introduction(b []byte, slots []slot, now time.Duration) ([]byte, []slot) {
	again := !c.told.Load() && c.node.hasCalls()
	c.mu.Lock()
	asks, loads := c.idle || !c.asking && (again || c.loading && c.used), c.loading
	c.asking, c.loading, c.idle, c.used = c.asking || asks, false, false, true
	c.mu.Unlock()
	if asks {
		c.asked = now
		b, slots = c.ask(b, slots)
	}
	if !loads {
		return b, slots
	}
	var denied error // the error of a refused script
	for _, s := range c.node.Scripts {
		b = wire.AppendCommand(b, s.Load())
		slots = append(slots, slot{call: ownCall(func(a Answer) { denied = cmp.Or(denied, a.Reply.Err()) })})
	}
	b = wire.AppendCommand(b, c.node.Release.Trial())
	return b, append(slots, slot{call: ownCall(func(a Answer) { c.tried(a, denied) })})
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

// tried takes the reply to the trial of a script. If no script can be called, no grant counts: the
// lock could be neither renewed nor released.
func (c *conn) tried(a Answer, denied error) {
	if a.Err != nil {
		return
	}
	if why := wire.Unscripted(denied, a.Reply.Err()); why != nil {
		c.end(why)
	} else if c.node.unfit.CompareAndSwap(true, false) {
		c.node.stir()
	}
}
