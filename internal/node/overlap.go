package node

import (
	"slices"
	"time"
)

// A call should not wait a whole round trip for the pipeline before it, so a bridge to a distant server has several
// open at a time. They may overtake each other, so the calls for a key that is under way stay in the queue. Whatever
// names no key is sent when nothing else is open, and nothing is sent beside it.

const (
	maxOverlap = 6                // open pipelines, each of which takes a connection from the client's pool
	nearTrip   = time.Millisecond // below this round trip, larger batches gain more than earlier ones
	dialTrips  = 7                // for a pipeline that has to connect first: TCP, TLS and the client's login
)

// keySet has the keys of the open batches.
type keySet map[string]bool

// overlap sends a batch beside the open ones of a bridge if it may, and returns the time until it should try again.
// The end of the next batch rouses the worker anyway.
func (w *worker) overlap(c *conn, now moment) (wait time.Duration) {
	c.bridge.awaited.Store(true)
	if c.first() == nil { // the last one has ended before it could see that
		return 0
	}
	trip := w.RoundTrip()
	dialWouldTimeOut := (dialTrips+1)*trip > w.Timeout
	if trip < nearTrip || dialWouldTimeOut {
		return never
	}
	busy, latest := c.openKeys()
	if busy == nil {
		return never
	}
	if wait := latest.pulse + trip/maxOverlap - now.pulse; wait > 0 { // evenly spread, they keep every wait short
		return wait
	}
	w.collectBeside(busy, now)
	if len(w.calls) == 0 {
		return never
	}
	c.prepare(w.calls, false, now)
	c.out.addCalls(w.calls)
	clear(w.calls)
	c.out.batch.overlaps = len(c.out.batch.requests) > 0
	c.flush(now)
	return trip / maxOverlap
}

// openKeys returns the keys of the open batches, and when the latest was sent. It returns nil if no batch may be sent
// beside them.
func (c *conn) openKeys() (busy keySet, latest moment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batches.len() >= maxOverlap || len(c.handedBack) > 0 {
		return nil, latest
	}
	busy = make(keySet)
	for _, b := range c.batches.all() {
		for _, key := range b.keys {
			busy[key] = true
		}
		latest = b.sent
	}
	if busy[AnyKey] {
		return nil, latest
	}
	return busy, latest
}

// collectBeside fills w.calls with the queued calls for other keys than the busy ones. It takes none while a debt or a
// call for [AnyKey] is waiting, or that would never find the bridge idle.
func (w *worker) collectBeside(busy keySet, now moment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.calls = w.calls[:0]
	lists := []*fifo[*Call]{&w.queue.urgent, &w.queue.others}
	needsIdleBridge := func(c *Call) bool { return c.Key == AnyKey && !isDropped(c) }
	for _, list := range lists {
		if slices.ContainsFunc(list.all(), needsIdleBridge) {
			return
		}
	}
	if w.untilDebt(now.clock) <= 0 {
		return
	}
	for _, list := range lists {
		list.remove(func(c *Call) bool {
			if isDropped(c) {
				return true
			}
			if busy[c.Key] || len(w.calls) == maxChunk {
				return false
			}
			w.calls = append(w.calls, c)
			return true
		})
	}
}
