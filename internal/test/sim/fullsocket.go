package sim

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// goodbye is how long Close waits for room in a full socket, as that of crypto/tls does.
const goodbye = 5 * time.Second

// sendBuffer fills with the bytes that a client writes, and any reply empties it. conn.mu guards it.
type sendBuffer struct {
	size, used int // with a size of 0 it never fills
	deadline   time.Time
	news       chan struct{} // closed at the next change; nil if no writer waits
}

func (b *sendBuffer) changed() {
	if b.news != nil {
		close(b.news)
		b.news = nil
	}
}

// awaitRoom blocks while the send buffer is full and the connection lasts. It returns false if the write deadline comes first.
func (c *conn) awaitRoom() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b := &c.buffer; b.size > 0 && b.used >= b.size && !c.closed && c.failure == nil; {
		wait := forever
		if !b.deadline.IsZero() {
			wait = time.Until(b.deadline)
		}
		if wait <= 0 {
			return false
		}
		if b.news == nil {
			b.news = make(chan struct{})
		}
		news := b.news
		c.mu.Unlock()
		select {
		case <-news:
		case <-time.After(wait):
		}
		c.mu.Lock()
	}
	return true
}

// SetWriteDeadline moves the deadline as SetReadDeadline does.
func (c *conn) SetWriteDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(-time.Microsecond - c.wire.up.slot - c.flow.slot)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buffer.deadline = t
	c.buffer.changed()
	return nil
}

// smallSockets gives the lockers sockets that a few releases fill, and often a node timeout beyond the grace period.
func (p *plan) smallSockets(rng *rand.Rand) {
	p.ownSockets(rng)
	p.oftenAlone(rng)
	p.sendBuffer = 512
	p.nodeTimeout = choose(rng, p.nodeTimeout, 2*grace)
}

// fullSocket crashes all machines under a holder, whose releases then fill its sockets, before or in their stall. The holder
// must go on dialing, and restore the lock that it has kept within the grace period.
func (e *episode) fullSocket() {
	kept := e.hold("plain", 2*e.ttl)
	if kept == nil {
		return
	}
	var others []*operation
	for i := range 12 {
		if o := e.take(e.holder, []string{fmt.Sprintf("other%d.", i)}, 2*e.ttl); o != nil {
			others = append(others, o)
		}
	}
	e.log.add("episode", "all machines crash")
	for _, n := range e.nodes {
		n.crash(true)
	}
	time.Sleep(upTo(e.rng, choose(e.rng, e.way, time.Second+e.plan.timeout())))
	for _, o := range others {
		e.extras.Go(func() { e.calls.release(o) })
		time.Sleep(upTo(e.rng, e.way))
	}
	time.Sleep(upTo(e.rng, time.Second))
	e.startAll(func(*node) {})
	e.intrude(kept)
	time.Sleep(2 * grace)
	e.backed(kept, e.holder)
}
