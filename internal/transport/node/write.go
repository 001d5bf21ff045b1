package node

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// minBlocking is the size from which a write may have to wait for a healthy server. It is the smallest usual send buffer.
const minBlocking = 16 << 10

// prepare begins a batch with what must come before these calls.
func (c *conn) prepare(calls []*Call, rewrites bool, now pulse.Moment) {
	if auth := c.login.TakeAuth(); auth != nil {
		c.out.addOwn(auth, func(Answer) {}) // if it fails, so do the calls that need it
	}
	c.askToTrack()
	if c.needsInfo(calls, rewrites, now) {
		c.askInfo(calls, now)
	}
	if rewrites {
		c.rewrite()
	}
}

// flush writes the batch, unless it is empty.
func (c *conn) flush(now pulse.Moment) (sent bool) {
	if len(c.out.batch.requests) == 0 {
		return false
	}
	b, bytes := c.out.take()
	inStall := c.push(b, now)
	if c.bridge != nil {
		c.bridge.send(b)
		return true
	}
	c.write(bytes, inStall)
	return true
}

// write writes to the socket. It blocks when the server takes no more bytes, and fails the connection if no reply arrives
// for [conn.writeLimit] meanwhile. While replies do arrive, TCP may only be opening its window, which takes several round trips.
func (c *conn) write(bytes []byte, inStall bool) {
	limit, isLarge := c.writeLimit(), len(bytes) >= minBlocking
	if inStall {
		limit = min(limit, maxStalledWrite)
	}
	if isLarge || limit < c.node.Timeout {
		c.mayBlock.Store(true)
		defer c.mayBlock.Store(false)
	}
	// Setting a deadline costs more than a small write, so one deadline serves for many.
	t := time.Now()
	if left := c.deadline.Sub(t); isLarge || inStall || left < limit/2 || left > limit {
		c.deadline = t.Add(limit)
		_ = c.socket.SetWriteDeadline(c.deadline)
	}
	if _, err := c.socket.Write(bytes); err != nil && c.isLent {
		c.fail(err) // drain would wait for the reader, which rests
	} else if err != nil {
		c.drain() // the server may have said why
	} else if c.node.Pulse.HasJustBegun() { // after a lone call, the deadline would wake an idle process
		c.deadline = time.Time{}
		_ = c.socket.SetWriteDeadline(c.deadline)
	}
}

// writeLimit returns how long a write may block without a reply, in real time. The worker cannot dial meanwhile. If the
// machine has crashed and is back, holders have only 2 s to restore their keys, however long the node timeout is. The price is
// that a holder's very large command fails on a link of about 1 Mbit/s, which looks the same until its first reply.
func (c *conn) writeLimit() time.Duration {
	n := c.node
	if n.isWatched() {
		return min(n.Timeout, max(WatchedPeriod, slowRounds*n.RoundTrip()))
	}
	return n.Timeout
}
