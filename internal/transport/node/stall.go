package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// A timeout fails calls, but not the socket, because a new one needs a name server, a descriptor and processor time.
//
//   - What fails: the open calls, whose replies will be dropped, and the votes so far. The node is down, and dials.
//   - What stays: the socket, with its open restores and owed releases. Further releases are written to it, so a late
//     acquire is followed by its rollback. Holds wait, because they count their time from their arrival.
//   - What ends it: the next reply puts the socket back in use, and INFO precedes the next call, because a proxy may have
//     hidden a restart. The socket is closed if a dial is answered first, if it fails, or after maxStall.
//
// A bridge never stalls, and neither does a socket with an open command that is [wire.Harmful].

// maxStall is how long a socket outlasts its timeout, in real time. Sentinel is often set to replace a silent primary after
// 5 s, and the socket would lead back to that server.
const maxStall = 4 * time.Second

// maxStalledWrite is how long a write to a stalled socket may block, in real time. About 500 releases fill the socket, which is
// then given up, so that the worker can go on dialing.
const maxStalledWrite = 100 * time.Millisecond

// mayStall reports whether the connection may outlast a timeout.
func (c *conn) mayStall() bool {
	weightiest, _ := c.openCommands()
	return c.socket != nil && weightiest != wire.Harmful
}

// beginStall fails the open calls of a socket that has been silent since then. It returns false if a reply has just arrived.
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
		c.socket.ResetOnClose(true) // the process may exit or be killed during the stall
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

// givenUp takes the place of each call that has failed in a stall. It drops the reply, and is never sent again.
var givenUp = func() *Call {
	q := newQuestion(nil, func(Answer) {})
	q.Drop()
	return &q.Call
}()

// staysOpen reports whether a request is an owed release or the restore of a lock. No caller waits for those, and they would only
// be sent again. A hold must be sent again, because a late one ends too late.
func (r *request) staysOpen() bool {
	isHold := r.call.Class == Renew && r.cmd.Late == wire.Useful
	return (r.call.isDebt || r.call.Restores) && !isHold
}

// sendOwed writes releases that are owed to a stalled socket, and reports whether there were any. Each is written once.
func (w *worker) sendOwed(c *conn, now pulse.Moment) (sent bool) {
	w.mu.Lock()
	w.calls = w.calls[:0]
	for _, d := range w.ledger.takeOwed(maxChunk, now.Clock) {
		w.calls = append(w.calls, newPayment(w.Node, d))
	}
	w.mu.Unlock()
	c.out.addCalls(w.calls)
	clear(w.calls)
	for i := range c.out.batch.requests { // they must not spare a restore its reset, and are owed again then
		c.out.batch.requests[i].cmd.Late = wire.Harmless
	}
	return c.flush(now)
}

// endStall puts a socket back in use. The stall counts as one late answer, and its batches as if they were sent now.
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

// awaitsPayment reports whether a release has been written and not answered.
func (w *worker) awaitsPayment() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ledger.out > 0
}

// mayDeliver reports whether the server's kernel has all releases, as far as can be known: they are written, and packets have
// passed since the socket fell silent. Otherwise an acquire could arrive without its rollback.
func (w *worker) mayDeliver(s connState) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.ledger.owed) == 0 && w.dialer.hasConnectedSince(s.silentSince.Clock)
}

// closeStalled closes a stalled socket at the exit. A reset would make the server drop all that it has not read yet.
func (c *conn) closeStalled(isDelivered bool) {
	if isDelivered {
		c.socket.ResetOnClose(false)
		c.end(c.node.Closed)
	} else {
		c.close(c.node.Closed)
	}
}

// wasStalledSince reports whether a stall has ended after then.
func (c *conn) wasStalledSince(then clock.Instant) bool {
	return c.stalledUntil != (clock.Instant{}) && c.stalledUntil.Since(then) > 0
}
