package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
)

// A bridge normally has one pipeline open, and the calls that queue up meanwhile share the next pipeline. It sends a further
// pipeline beside the open pipelines in two cases:
//
//   - The server is over nearTrip away, so that a call would wait a whole round trip. Up to maxOverlap are open then.
//   - A Cluster's oldest pipeline is late. A Cluster answers a pipeline only when its slowest shard has, so further pipelines are
//     each for a single shard. A shard gets up to maxPerShard of them, so a stalled shard leaves room for the others.
//
// Neither applies to a server so distant that a further pipeline, for which the client may have to connect, would time out.
// If a Cluster was near at its greeting and has become that slow since, only the second case applies.
//
// Pipelines may overtake each other, so a call stays in the queue while an open pipeline has a call for the same key. A call
// for [AnyKey] is sent only when no pipeline is open, and nothing is sent beside it. Debts that are due queue like other calls.
//
// Suppose that a pipeline has keys of shards A and B, and that its packet to A is lost, which Linux repeats after 205 ms. After
// 5 ms the pipeline is late, so new calls for A and for B leave in pipelines of their own, on other connections of the client.
// B answers promptly, so the network is not slow. If the pipeline for A loses a packet too, A's next calls therefore take a second
// pipeline. After 75 ms the worker dials. If the new bridge is ready before the repeated packet is answered, the calls of the late
// pipelines fail with [ErrBroken], and their owners send them again. Their rollbacks are debts now, which hold up only their own keys.

const (
	maxOverlap = 6                // the most pipelines open at a time; each takes a connection from the client's pool
	nearTrip   = time.Millisecond // below this round trip, sending larger batches gains more than sending sooner
	dialTrips  = 7                // round trips for a pipeline that must connect first (TCP, TLS and the login)

	lateTrips      = 2                    // a pipeline is late after this many round trips,
	minLate        = 5 * time.Millisecond // but no sooner than this
	maxLateOverlap = 12                   // the most pipelines open at a time while the oldest is late
	maxPerShard    = 2                    // so that a shard's calls can pass one of its pipelines that has lost a packet
)

// openBatches describes the batches that have been sent but not yet answered.
type openBatches struct {
	keys        map[string]bool
	shards      map[string]int // for each shard, the number of batches that are only for that shard
	latest      time.Duration  // when the latest batch was sent, by the pulse
	isOvertaken bool           // a later batch has promptly overtaken an open batch
}

// overlap sends another batch while a bridge still awaits replies, if the rules at the top of this file allow it. It returns
// the time until the worker should try again. Whatever that time is, the worker is also woken when the next batch ends.
func (w *worker) overlap(c *conn, now pulse.Moment) (wait time.Duration) {
	c.bridge.awaited.Store(true)
	if c.first() == nil { // the last batch may have ended before awaited was set, and then nothing would wake the worker
		return 0
	}
	trip := w.RoundTrip()
	if w.IsCluster() { // two lost packets raise the smoothed round trip, but the quick greeting shows that the Cluster is near
		trip = min(trip, c.greeting.RoundTrip)
	}
	if w.isDistant(trip) {
		return never
	}
	untilDebt := w.queueDebts(now)
	return min(untilDebt, w.overlapQueued(c, now))
}

// overlapQueued sends queued calls in a further pipeline, if the rules allow that now. It returns the time until the next try.
func (w *worker) overlapQueued(c *conn, now pulse.Moment) (wait time.Duration) {
	trip := w.RoundTrip()
	untilLate := w.untilLate(now)
	if untilLate <= 0 {
		if shardOf := w.client.Shards(); shardOf != nil {
			return w.overlapByShard(c, shardOf, now)
		}
		untilLate = never
	}
	if trip < nearTrip || w.isDistant(trip) {
		return untilLate
	}
	open, hasRoom := c.roomBeside(maxOverlap)
	if !hasRoom {
		return untilLate
	}
	if wait := open.latest + trip/maxOverlap - now.Pulse; wait > 0 { // space batches evenly, so that no call waits long
		return wait
	}
	w.collectBeside(open.keys, func(string) bool { return true })
	if len(w.calls) == 0 {
		return never
	}
	w.sendBeside(c, "", now)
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

// untilLate returns the time until a Cluster's oldest pipeline is late. It returns never if no call is queued.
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

// overlapByShard finds the first queued call whose shard has room for another pipeline, and sends all calls for that shard.
func (w *worker) overlapByShard(c *conn, shardOf func(key string) string, now pulse.Moment) (wait time.Duration) {
	open, hasRoom := c.roomBeside(maxLateOverlap)
	if !hasRoom {
		return never
	}
	limit := maxPerShard
	if !open.isOvertaken { // the whole network may have become slow, and then connecting for more pipelines would time out
		limit = 1
	}
	var chosen string
	w.collectBeside(open.keys, func(key string) bool {
		shard := shardOf(key)
		if chosen == "" && open.shards[shard] < limit {
			chosen = shard
		}
		return shard == chosen
	})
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

// roomBeside describes the unanswered batches, and reports whether a further batch may be sent. At most limit batches may be open.
func (c *conn) roomBeside(limit int) (open openBatches, hasRoom bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batches.len() >= limit || len(c.handedBack) > 0 {
		return open, false
	}
	open.keys, open.shards = make(map[string]bool), make(map[string]int)
	for _, b := range c.batches.all() {
		for _, key := range b.keys {
			open.keys[key] = true
		}
		open.shards[b.shard]++
		open.isOvertaken = open.isOvertaken || b.isOvertaken
		open.latest = b.sent.Pulse
	}
	return open, !open.keys[AnyKey]
}

// collectBeside moves to w.calls each queued call whose key is not in an open pipeline (busy), and passes fits. It takes no calls
// while a call for [AnyKey] is queued, because that call needs an idle bridge, and further batches could keep the bridge busy.
func (w *worker) collectBeside(busy map[string]bool, fits func(key string) bool) {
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
