package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// A call should not wait a whole round trip for the previous pipeline, so a bridge to a distant server keeps several
// pipelines open at a time. These pipelines may overtake each other, so a call stays in the queue while an open
// pipeline has a call for the same key. A call for [AnyKey] is sent only when no pipeline is open, and no other
// pipeline is sent until that call is answered.
//
// A Cluster answers a pipeline only when its slowest shard has. So while the oldest pipeline is late, further ones are sent
// at any distance, each for a single shard. A shard gets only one of those at a time, so a stalled one leaves room for the others.

const (
	maxOverlap = 6                // the most pipelines open at a time; each takes a connection from the client's pool
	nearTrip   = time.Millisecond // below this round trip, sending larger batches gains more than sending sooner
	dialTrips  = 7                // round trips for a pipeline that must connect first (TCP, TLS and the login)

	lateTrips      = 2                    // a pipeline is late after this many round trips,
	minLate        = 5 * time.Millisecond // but no sooner than this
	maxLateOverlap = 12                   // takes the place of maxOverlap while a pipeline is late
)

// openBatches describes the batches that have been sent but not yet answered.
type openBatches struct {
	keys   map[string]bool
	shards []string      // see batch.shard
	latest time.Duration // when the latest was sent, by the pulse
}

// overlap sends another batch while a bridge still awaits replies, if the rules at the top of this file allow it. It returns
// the time until the worker should try again. Whatever that time is, the worker is also woken when the next batch ends.
func (w *worker) overlap(c *conn, now pulse.Moment) (wait time.Duration) {
	c.bridge.awaited.Store(true)
	if c.first() == nil { // all batches have ended, perhaps before the line above asked for a wake-up, so do not sleep
		return 0
	}
	trip := w.RoundTrip()
	if dialWouldTimeOut := (dialTrips+1)*trip > w.Timeout; dialWouldTimeOut {
		return never
	}
	untilLate := w.untilLate(now)
	if untilLate <= 0 {
		if shardOf := w.client.Shards(); shardOf != nil {
			return w.overlapByShard(c, shardOf, now)
		}
		untilLate = never
	}
	if trip < nearTrip {
		return untilLate
	}
	open, hasRoom := c.roomBeside(maxOverlap)
	if !hasRoom {
		return untilLate
	}
	if wait := open.latest + trip/maxOverlap - now.Pulse; wait > 0 { // space batches evenly, so that no call waits long
		return wait
	}
	w.collectBeside(open.keys, func(string) bool { return true }, now)
	if len(w.calls) == 0 {
		return never
	}
	w.sendBeside(c, "", now)
	return trip / maxOverlap
}

// untilLate returns the time until a Cluster's oldest pipeline is late. It returns never if no call is waiting for that.
func (w *worker) untilLate(now pulse.Moment) time.Duration {
	if !w.IsCluster() {
		return never
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	sent := time.Duration(w.oldest.Load())
	if w.queue.len() == 0 || sent == never {
		return never
	}
	return sent + max(minLate, lateTrips*w.RoundTrip()) - now.Pulse
}

// overlapByShard sends the calls for one shard: the first in the queue that has no pipeline of its own open.
func (w *worker) overlapByShard(c *conn, shardOf func(key string) string, now pulse.Moment) (wait time.Duration) {
	open, hasRoom := c.roomBeside(maxLateOverlap)
	if !hasRoom {
		return never
	}
	var chosen string
	w.collectBeside(open.keys, func(key string) bool {
		shard := shardOf(key)
		if chosen == "" && !slices.Contains(open.shards, shard) {
			chosen = shard
		}
		return shard == chosen
	}, now)
	if len(w.calls) == 0 {
		return never
	}
	w.sendBeside(c, chosen, now)
	return 0
}

// sendBeside sends w.calls as a further batch, unless none of them is wanted any more.
func (w *worker) sendBeside(c *conn, shard string, now pulse.Moment) {
	c.prepare(w.calls, false, now)
	c.out.addCalls(w.calls)
	clear(w.calls)
	if b := c.out.batch; len(b.requests) > 0 {
		b.overlaps, b.shard = true, shard
		c.flush(now)
	}
}

// roomBeside describes the open batches, if they are fewer than limit and a further one may be sent beside them.
func (c *conn) roomBeside(limit int) (open openBatches, hasRoom bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batches.len() >= limit || len(c.handedBack) > 0 {
		return open, false
	}
	open.keys = make(map[string]bool)
	for _, b := range c.batches.all() {
		for _, key := range b.keys {
			open.keys[key] = true
		}
		open.shards = append(open.shards, b.shard)
		open.latest = b.sent.Pulse
	}
	return open, !open.keys[AnyKey]
}

// collectBeside moves the queued calls whose keys are not busy, and fit the batch, to w.calls. It takes no calls while a debt is
// due or a call for [AnyKey] is queued: both are sent only when the bridge is idle, and further batches could keep the bridge
// busy forever.
func (w *worker) collectBeside(busy map[string]bool, fits func(key string) bool, now pulse.Moment) {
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
			if busy[c.Key] || len(w.calls) == maxChunk || !fits(c.Key) {
				return false
			}
			w.calls = append(w.calls, c)
			return true
		})
	}
}
