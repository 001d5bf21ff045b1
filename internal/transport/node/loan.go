package node

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
)

// Go wakes a second thread whenever one goroutine wakes another, but not when the network does. So the two hand-overs of a call,
// to the worker and back from the reader, cost a lone caller a quarter of its time. If calls keep coming one by one, the reader
// therefore rests, and the sleeping worker lends its connection. A caller then carries its own call: it runs the worker's code
// to write it, and the reader's code to deliver the reply.
//
// Whatever wakes the worker ends the loan, and its timer does so after a [pulse.Period]. So timeouts, stalls and dials stay with
// the worker, and a caller that meets anything unusual only has to give the connection back.

// Carry is like Submit, for a small call whose caller will wait for its answer for several [pulse.Period]. If the connection is
// lent, Carry writes the call, and normally delivers its answer too. It waits for one Period at most, and not beyond ctx.
func (n *Node) Carry(ctx context.Context, c *Call, now clock.Instant) error {
	if err := n.enqueue(c, now, true); err != nil {
		return err
	}
	select {
	case w := <-n.loan:
		isDone := w.carry(ctx, c)
		if n.loan <- w; isDone {
			return nil
		}
	default:
	}
	n.rouse()
	return nil
}

// carry sends a queued call, and delivers its reply. It returns false if it has left any of that to the worker.
func (w *worker) carry(ctx context.Context, call *Call) (isDone bool) {
	c, now := w.conn, w.Pulse.Moment()
	w.track(now)
	s := c.state()
	isRoutine := s.err == nil && s.open == 0 && !s.rewrites && !c.needsInfo([]*Call{call}, false, now)
	if !isRoutine || w.hasMoved() || w.untilTracked(now) > 0 || w.holdsBack() || !c.isQuiet() {
		return false
	}
	if c.recalled.Load() || !w.takeOnlyCall() { // isQuiet may have cleared the deadline by which the worker recalls its loan
		return false
	}
	c.prepare(w.calls, false, now)
	c.out.addCalls(w.calls)
	clear(w.calls)
	c.flush(now)
	if c.socket.IsInDoubt != nil && c.socket.IsInDoubt() { // only now, because the write raises the doubt
		return false
	}
	if ctx.Done() != nil { // only now, while the server works
		defer context.AfterFunc(ctx, w.rouse)()
	}
	for s = c.state(); s.open > 0 && s.err == nil; s = c.state() {
		if handshake.IsLate(c.replies.Await()) { // the loan has ended; if that happens within a reply, the connection breaks
			return false
		}
		c.readReply()
	}
	w.carried.Add(1)
	return true
}

func (w *worker) takeOnlyCall() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.queue.len() != 1 || w.ledger.len() > 0 || w.holds.len() > 0 {
		return false
	}
	w.calls = w.queue.take(w.calls[:0], 1)
	return true
}

// isQuiet reports whether nothing has arrived that nobody has read. No reader watches the socket between two calls of a loan, and
// stray bytes from that time would pass for the next reply, which could be a grant.
func (c *conn) isQuiet() bool {
	return c.replies.IsEmpty() && c.socket.IsQuiet() && (!c.socket.HasTLS || c.isTLSEmpty())
}

// isTLSEmpty reports whether TLS has read no further record. If it has, c.replies keeps that, since it may tell of a flush.
func (c *conn) isTLSEmpty() bool {
	_ = c.socket.SetReadDeadline(longAgo)
	err := c.replies.Await()
	_ = c.socket.SetReadDeadline(time.Time{})
	return handshake.IsLate(err)
}

var longAgo = time.Unix(1, 0)

// restIfAlone is called by the reader after a batch. If the worker lends the connection, it returns true when that loan has ended.
func (c *conn) restIfAlone() bool {
	n := c.node
	isAlone := n.LoneCalls > 0 && n.loneCalls.Load() == n.LoneCalls
	// The application's hook for batches may block, or call Close, which would wait for the caller that runs the hook.
	if !isAlone || n.Hooks.Sent != nil || c.socket.IsQuiet == nil || n.RoundTrip() > pulse.Period/2 {
		return false
	}
	select {
	case c.rests <- struct{}{}: // so the worker is serving, and asleep
		<-c.rests
		return true
	default:
		return false
	}
}

// lend is the rest of the worker's sleep once the reader of c has begun to rest.
func (w *worker) lend(c *conn) {
	if c.first() != nil { // a reply is due
		c.rests <- struct{}{}
		return
	}
	w.wakeWithin(w.Clock(), pulse.Period)
	c.isLent = true
	w.loan <- w
	select {
	case <-w.wake:
	case <-w.Closing:
	}
	c.recalled.Store(true)
	_ = c.socket.SetReadDeadline(longAgo)
	<-w.loan
	c.recalled.Store(false)
	c.isLent = false
	for c.first() == nil && !c.isQuiet() && c.state().err == nil { // anything but a push ends the connection
		_ = c.socket.SetReadDeadline(time.Now().Add(w.Pulse.Allow(pulse.Period)))
		c.readReply()
	}
	_ = c.socket.SetReadDeadline(time.Time{})
	c.rests <- struct{}{}
}
