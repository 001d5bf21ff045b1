package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// A bridge (bridge.go) sends each batch through a go-redis client, as one pipeline.
// A call should not wait a whole round trip for the previous pipeline, so a bridge to a distant server keeps several
// pipelines open at a time. These pipelines may overtake each other, so a call stays in the queue while an open
// pipeline has a call for the same key. A call for [AnyKey] is sent only when no pipeline is open, and no other
// pipeline is sent until that call is answered.

const (
	maxOverlap = 6                // the most pipelines open at a time; each takes a connection from the client's pool
	nearTrip   = time.Millisecond // below this round trip, sending larger batches gains more than sending sooner
	dialTrips  = 7                // round trips for a pipeline that must connect first (TCP, TLS and the login)
)

// keySet holds the keys of the open batches, which have been sent but not yet answered.
type keySet map[string]bool

// overlap sends another batch while a bridge still awaits replies, if the rules at the top of this file allow it. It returns
// the time until the worker should try again. Whatever that time is, the worker is also woken when the next batch ends.
func (w *worker) overlap(c *conn, now pulse.Moment) (wait time.Duration) {
	c.bridge.awaited.Store(true)
	if c.first() == nil { // all batches have ended, perhaps before the line above asked for a wake-up, so do not sleep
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
	if wait := latest.Pulse + trip/maxOverlap - now.Pulse; wait > 0 { // space batches evenly, so that no call waits long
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

// openKeys returns the keys of the open batches, and when the latest batch was sent. busy is nil if no further batch
// may be sent while these batches are open.
func (c *conn) openKeys() (busy keySet, latest pulse.Moment) {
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

// collectBeside moves the queued calls whose keys are not in busy to w.calls. It takes no calls while a debt is due or
// a call for [AnyKey] is queued: both are sent only when the bridge is idle, and further batches could keep the bridge
// busy forever.
func (w *worker) collectBeside(busy keySet, now pulse.Moment) {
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
	if w.untilDebt(now.Clock) <= 0 {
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
