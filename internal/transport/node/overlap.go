package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// A bridge normally has one pipeline open, and the calls that queue up meanwhile share the next pipeline. If the server is over
// nearTrip away, a call would then wait a whole round trip, so up to maxOverlap pipelines are open at a time. That does not apply to
// a server so distant that a further pipeline, for which the client may have to connect, would time out.
//
// Pipelines may overtake each other, so a call stays in the queue while an open pipeline has a call for the same key. A call
// for [AnyKey] is sent only when no pipeline is open, and nothing is sent beside it. Debts that are due queue like other calls.

const (
	maxOverlap = 6                // the most pipelines open at a time; each takes a connection from the client's pool
	nearTrip   = time.Millisecond // below this round trip, sending larger batches gains more than sending sooner
	dialTrips  = 7                // round trips for a pipeline that must connect first (TCP, TLS and the login)
)

// overlap sends another batch while a bridge still awaits replies, if the rules at the top of this file allow it. It returns
// the time until the worker should try again. Whatever that time is, the worker is also woken when the next batch ends.
func (w *worker) overlap(c *conn, now pulse.Moment) (wait time.Duration) {
	c.bridge.awaited.Store(true)
	if c.first() == nil { // the last batch may have ended before awaited was set, and then nothing would wake the worker
		return 0
	}
	trip := w.RoundTrip()
	if w.isDistant(trip) {
		return never
	}
	untilDebt := w.queueDebts(now)
	return min(untilDebt, w.overlapQueued(c, trip, now))
}

// overlapQueued sends queued calls in a further pipeline, if the rules allow that now. It returns the time until the next try.
func (w *worker) overlapQueued(c *conn, trip time.Duration, now pulse.Moment) (wait time.Duration) {
	if trip < nearTrip {
		return never
	}
	busy, latest, hasRoom := c.roomBeside()
	if !hasRoom {
		return never
	}
	if wait := latest + trip/maxOverlap - now.Pulse; wait > 0 { // space batches evenly, so that no call waits long
		return wait
	}
	w.collectBeside(busy)
	if len(w.calls) == 0 {
		return never
	}
	c.prepare(w.calls, false, now)
	c.out.addCalls(w.calls)
	clear(w.calls)
	if b := c.out.batch; len(b.requests) > 0 { // unless no call is wanted any more
		b.overlaps = true
		c.flush(now)
	}
	return trip / maxOverlap
}

// isDistant reports whether, at this round trip, a pipeline would time out if the client had to connect for it.
func (n *Node) isDistant(trip time.Duration) bool { return (dialTrips+1)*trip > n.Timeout }

// queueDebts queues the debts whose time has come, so that they overlap like other calls. It returns the time until the next debt.
func (w *worker) queueDebts(now pulse.Moment) (wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.takeDebts(nil, maxChunk/2, now.Clock) {
		c.at = now.Pulse
		w.queue.push(c)
	}
	return w.untilDebt(now.Clock)
}

// roomBeside reports whether a further batch may be sent. busy has the keys of the unanswered batches, and latest is when the
// last of them was sent, by the pulse.
func (c *conn) roomBeside() (busy map[string]bool, latest time.Duration, hasRoom bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batches.len() >= maxOverlap || len(c.handedBack) > 0 {
		return nil, 0, false
	}
	busy = make(map[string]bool)
	for _, b := range c.batches.all() {
		for _, key := range b.keys {
			busy[key] = true
		}
		latest = b.sent.Pulse
	}
	return busy, latest, !busy[AnyKey]
}

// collectBeside moves to w.calls each queued call whose key is not in an open pipeline (busy). It takes no calls while a
// call for [AnyKey] is queued, because that call needs an idle bridge, and further batches could keep the bridge busy.
func (w *worker) collectBeside(busy map[string]bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = w.calls[:0]
	needsIdleBridge := func(c *Call) bool { return c.Key == AnyKey && !c.IsDropped() }
	if !slices.ContainsFunc(w.queue.urgent.all(), needsIdleBridge) && !slices.ContainsFunc(w.queue.others.all(), needsIdleBridge) {
		w.calls = w.queue.takeIf(w.calls, maxChunk, func(c *Call) bool { return !busy[c.Key] })
	}
}
