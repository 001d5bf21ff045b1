package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A server is asked who it is again and again, whatever the traffic: a proxy or an opaque client hides
// the end of its connections, and a middlebox forgets idle ones.
const (
	watchedProbe  = 250 * time.Millisecond // for a watched node that is not Known; also between its dials
	watchedPeriod = 500 * time.Millisecond // for any other watched node
	unknownPeriod = time.Second            // for any other node that is not Known
	opaquePeriod  = 5 * time.Second        // for any other node over an opaque client
	idlePeriod    = 10 * time.Second
)

// These are two commands, because INFO takes only one section before Redis 7.
var (
	infoServer      = []any{"info", "server"}
	infoPersistence = []any{"info", "persistence"}
)

// identity is what a server has said about itself.
type identity struct {
	server, persistence wire.Value
	asked               clock.Instant
}

// Watch says whether a restart of the server must be noticed at once. While it is on, the server is
// asked who it is every 500 ms, and dialed every 250 ms if it is down or silent. Watch calls no hook.
func (n *Node) Watch(on bool) {
	if was := n.watched.Swap(on); on && !was {
		n.rouse()
	}
}

// untilInfo returns the time until the server should be asked who it is.
func (c *conn) untilInfo(now moment) time.Duration {
	period := idlePeriod
	switch watched, known := c.node.watched.Load(), c.known.Load(); {
	case c.asking.Load() > 0, c.node.stopping.Load():
		return never
	case watched && !known:
		period = watchedProbe
	case watched:
		period = watchedPeriod
	case !known:
		period = unknownPeriod
	case c.node.Opaque():
		period = opaquePeriod
	}
	return period - now.clock.Since(c.asked.clock)
}

// needsInfo reports whether a batch that begins with these calls must ask who the server is. A server
// that has turned commands away may have lost its scripts in a restart.
func (c *conn) needsInfo(calls []*Call, rewrites bool, now moment) bool {
	if c.node.Opaque() && !c.node.Trusted {
		isLockCall := func(c *Call) bool { return c.Class != Question }
		if rewrites || len(calls) == maxChunk || slices.ContainsFunc(calls, isLockCall) { // a full chunk may not be the last
			return true
		}
	}
	doubted := rewrites || len(calls) > 0 && !c.known.Load()
	return doubted && c.asking.Load() == 0 || c.untilInfo(now) <= 0
}

// askInfo adds the question who the server is to the batch.
func (c *conn) askInfo(now moment) {
	c.asked = now
	c.asking.Add(1)
	id := &identity{asked: now.clock}
	last, reply := infoServer, &id.server
	if !c.known.Load() {
		c.out.addOwn(infoServer, func(a Answer) { id.server = a.Reply })
		last, reply = infoPersistence, &id.persistence
	}
	c.out.addOwn(last, func(a Answer) {
		if *reply = a.Reply; a.Err == nil {
			c.meet(*id)
		}
		c.asking.Add(-1)
		c.node.rouse() // to plan the next question
	})
}

// meet gives an identity to the hook Met, which decides whether the replies from now on are Known.
func (c *conn) meet(id identity) {
	n, info, err := c.node, "", id.server.Err()
	if err == nil {
		if info = id.server.Text; id.persistence.Err() == nil {
			info += id.persistence.Text
		}
	}
	c.known.Store(n.Hooks.Met(info, err, id.asked) || n.Opaque() && n.Trusted)
}
