package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// A timeout fails calls and votes, but the worker keeps the socket, because a new socket needs a name server, a descriptor and
// processor time, which may all be scarce just then. The package comment follows an acquire through such a stall.

// maxStall is how long the worker keeps a socket after its timeout, in real time. Sentinel is often set to replace a primary that
// has been silent for 5 s. If that primary woke up later, a socket that we had kept would put it back in use.
const maxStall = 4 * time.Second

// maxStalledWrite is how long a write to a stalled socket may block, in real time. About 500 releases fill the socket. The
// worker then closes it, because a worker that is blocked in a write cannot dial, and would miss a restart of the server.
const maxStalledWrite = 100 * time.Millisecond

// mayStall reports whether the worker may keep c after a timeout. It keeps no bridge, and no socket with an unanswered command that
// could break another client's lock if the server ran it later ([wire.Harmful]).
func (c *conn) mayStall() bool {
	weightiest, _ := c.openCommands()
	return c.socket != nil && weightiest != wire.Harmful
}

// beginStall fails the unanswered calls of a socket that has timed out. If a reply has arrived after the silence that began at
// since, the timeout is out of date, so beginStall does nothing and returns false.
func (c *conn) beginStall(since pulse.Moment) bool {
	c.reader <- struct{}{}
	defer func() { <-c.reader }()
	c.mu.Lock()
	c.isStalled = c.silentSince == since
	isStalled, open := c.isStalled, slices.Clone(c.batches.all())
	c.mu.Unlock()
	if !isStalled {
		return false
	}
	n := c.node
	n.ended.Add(1)
	if weightiest, _ := c.openCommands(); weightiest == wire.Revocable || weightiest == wire.Blocking {
		c.socket.ResetOnClose(true) // if the process is killed now, its kernel must discard the acquire, which no rollback follows
	}
	c.failHandedBack(n.errSlow)
	for _, b := range open {
		if !b.isOfStall {
			n.reportBatch(b, n.Pulse.Moment().Latency(b.sent), n.errSlow)
		}
		b.isOfStall = true
		for i := b.answered; i < len(b.requests); i++ {
			if r := b.requests[i]; !r.staysOpen() {
				b.requests[i].call, b.requests[i].cmd = givenUp, wire.Command{Late: r.cmd.Late}
				r.call.Owner.Answer(r.call, Answer{Err: n.errSlow})
			}
		}
	}
	return true
}

// givenUp replaces each call that beginStall has failed. The server may still answer that call, and givenUp discards the reply.
var givenUp = func() *Call {
	q := newQuestion(nil, func(Answer) {})
	q.isLocal = true
	q.Drop()
	return &q.Call
}()

// staysOpen reports whether a request goes on waiting for its reply during a stall. Owed releases and restores do, because no caller
// waits for them. A hold fails and is sent again with the time that is left, because its time counts from when the server runs it.
func (r *request) staysOpen() bool {
	isHold := r.call.Class == Renew && r.cmd.Late == wire.Useful
	return (r.call.isDebt || r.call.Restores) && !isHold
}

// sendOwed writes owed releases to a stalled socket, and reports whether there were any. A server that wakes up then runs each
// timed-out acquire and its rollback in a row, even if this program has exited meanwhile.
func (w *worker) sendOwed(c *conn, now pulse.Moment) (sent bool) {
	w.mu.Lock()
	w.calls = w.calls[:0]
	for _, d := range w.ledger.takeOwed(maxChunk, now.Clock) {
		w.calls = append(w.calls, newPayment(w.Node, d))
	}
	w.mu.Unlock()
	c.out.addCalls(w.calls)
	clear(w.calls)
	// A Useful release would keep disarm from resetting the socket, and an unanswered restore could then lock a free key later.
	for i := range c.out.batch.requests {
		c.out.batch.requests[i].cmd.Late = wire.Harmless
	}
	return c.flush(now)
}

// endStall puts a socket back in use. The stall counts as one late answer. The batches that are still unanswered count as sent
// now, or their age would make the node refuse acquires although the server is answering again.
func (c *conn) endStall(now pulse.Moment) {
	c.socket.ResetOnClose(false)
	c.stalledUntil = now.Clock
	c.node.noteAnswer(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.batches.all() {
		b.sent = now
		c.node.oldest.Store(int64(now.Pulse))
	}
}

// awaitsPayment reports whether an owed release has been written to the server, and has no reply yet.
func (w *worker) awaitsPayment() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ledger.out > 0
}

// mayDeliver reports whether the stalled server has probably received all releases. That is so if we have written them all, and a
// dial has got a TCP connection since the socket fell silent, which shows that the server hangs but the network works.
func (w *worker) mayDeliver(s connState) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ledger.owed) == 0 && w.dialer.hasConnectedSince(s.silentSince.Clock)
}

// closeStalled closes a stalled socket after Stop. If the server has received all releases, a reset would make it drop them unread,
// so the socket is closed gracefully. Otherwise an acquire could arrive without its rollback, so the socket is reset.
func (c *conn) closeStalled(isDelivered bool) {
	if isDelivered {
		c.socket.ResetOnClose(false)
		c.end(c.node.Closed)
	} else {
		c.close(c.node.Closed)
	}
}

func (c *conn) wasStalledSince(then clock.Instant) bool {
	return c.stalledUntil != (clock.Instant{}) && c.stalledUntil.Since(then) > 0
}
