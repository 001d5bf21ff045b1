package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/pipeline"
	"github.com/redlock-go/redlock/internal/wire"
)

// A hook of the client sees whole pipelines (bridge.go), so if it refuses, panics on or holds up one key, it stops all calls in the
// pipeline, and does not say why. So the keys of a stopped pipeline become suspects (suspects.go), and their calls are
// diverted to lanes. A lane is a goroutine that sends smaller pipelines, whose failure is not a failure of the node.
//
// Lanes search for the offending key by splitting the suspects into ever smaller pipelines. But usually no key is at
// fault: the cause is a stall, a rate limiter or a circuit breaker, which more pipelines make worse. So lanes are few,
// and a key is cleared once its stopped calls get through. The splitting ends if it finds no offender, or if a hook
// refuses even a pipeline without keys.
//
// These limits remain:
//
//   - The search takes a few round trips, and longer if a hook refuses many keys. Other calls of the pipeline fail if
//     that exceeds the node timeout. A hook that blocks looks like a slow server until its key is found.
//   - A hook that blocks must return when its ctx ends. Otherwise each such key keeps a few goroutines, and with several
//     keys the node can stay down until the hook returns.
//   - A rate limiter that makes pipelines wait should admit at least eight in a node timeout, or the node's attempts to
//     reconnect can use up the limit.

const (
	maxLanes     = 6  // each lane takes a connection from the client's pool
	culpritLanes = 2  // how many lanes may serve keys that a hook has stopped even when they were sent alone
	maxSingles   = 32 // if a stopped pipeline has more keys than this, they are retried in groups instead of one by one
)

// diverted is a request that waits to be sent in a separate pipeline (a lane), because a hook may stop its key.
type diverted struct {
	request
	id    keyID
	since time.Duration // when the request began to wait, by Node.Pulse
}

// divert queues a request for a lane if a hook is suspected of stopping its key, or if it would otherwise overtake an earlier call
// for that key that is queued for a lane or in a lane. It returns the other requests. The worker calls it.
func (br *bridge) divert(requests []request) (others []request) {
	c, suspects := br.conn, br.suspects
	c.mu.Lock()
	defer c.mu.Unlock()
	if keys, open := suspects.count(c.node.Clock); keys+open+br.lanes == 0 || len(requests) == 0 {
		return requests
	}
	now, busy := c.node.Pulse.Moment(), br.keysInLanes()
	for _, d := range br.waiting {
		busy[d.id] = true
	}
	defer br.addLane()
	return slices.DeleteFunc(requests, func(r request) bool {
		id := r.keyID()
		if busy[id] || suspects.groupOf(id, now.Clock) != cleared {
			busy[id] = true
			br.waiting = append(br.waiting, &diverted{r, id, now.Pulse})
		}
		return busy[id]
	})
}

// keysInLanes returns the keys of the lanes' unanswered pipelines. The caller holds conn.mu.
func (br *bridge) keysInLanes() map[keyID]bool {
	keys := make(map[keyID]bool)
	for _, b := range br.laneBatches.all() {
		maps.Copy(keys, b.laneKeys)
	}
	return keys
}

// addLane starts another goroutine to send the calls in br.waiting, if any, up to maxLanes. The caller holds conn.mu.
func (br *bridge) addLane() {
	if len(br.waiting) > 0 && br.lanes < maxLanes {
		br.lanes++
		br.client.Go(br.runLane)
	}
}

func (br *bridge) runLane() {
	for {
		b, stale := br.nextBatch()
		for _, call := range stale {
			call.Owner.Answer(call, Answer{Err: errHeldUp, Unsent: true, Intercepted: true})
		}
		if b == nil {
			br.conn.node.rouse() // the worker may be waiting for the lanes to end, so that it can exit
			return
		}
		br.deliver(b, br.exchangeInLane(b))
	}
}

// nextBatch builds a lane's next pipeline from br.waiting: the first call whose key no other lane is sending, and the calls
// that may be sent with it. If there is no such call, b is nil and the lane must exit. Calls that were dropped or have waited
// for a node timeout are removed and returned as stale, so that the queue does not keep growing.
func (br *bridge) nextBatch() (b *batch, stale []*Call) {
	c, n, suspects := br.conn, br.conn.node, br.suspects
	c.mu.Lock()
	defer c.mu.Unlock()
	now, mustWait, keys := n.Pulse.Moment(), br.keysInLanes(), make(map[keyID]bool)
	var requests []request
	var first group
	ofCulprits := slices.DeleteFunc(slices.Clone(br.laneBatches.all()), func(b *batch) bool { return !b.ofCulprits })
	br.waiting = slices.DeleteFunc(br.waiting, func(d *diverted) bool {
		switch {
		case d.call.IsDropped() || now.Pulse-d.since > n.Timeout:
			stale = append(stale, d.call)
			return true
		case c.err != nil || mustWait[d.id] || len(requests) == maxBatch:
			return false
		case requests == nil:
			first = suspects.groupOf(d.id, now.Clock)
			if first.isCulprit && len(ofCulprits) >= culpritLanes {
				mustWait[d.id] = true
				return false
			}
		case !keys[d.id] && len(keys) >= first.width:
			return false
		case suspects.groupOf(d.id, now.Clock) != first, first.width == oneClass && d.call.Class != requests[0].call.Class:
			mustWait[d.id] = true
			return false
		}
		keys[d.id] = true
		requests = append(requests, d.request)
		return true
	})
	if requests == nil {
		br.lanes--
		return nil, stale
	}
	b = &batch{laneKeys: keys, ofCulprits: first.isCulprit, sent: now}
	out := encoder{node: n, batch: b, keepsArgs: true, scripting: c.out.scripting, sent: map[string]bool{}}
	out.single.Store(c.out.single.Load())
	if !n.Trusted && slices.ContainsFunc(requests, func(r request) bool { return r.call.dependsOnRun() }) {
		out.addOwn(wire.InfoServer, func(a Answer) { c.confirmRun(b, a) })
	}
	out.add(requests)
	br.laneBatches.push(b)
	br.addLane()
	return b, stale
}

// confirmRun handles the answer to the INFO in a lane's pipeline b. If the run_id is unchanged, the replies in b count. If the
// server has restarted, confirmRun ends the connection, and the next greeting tells Hooks.Met. The node's periodic INFO is sent
// regardless, because a hook may well stop a lane's pipeline.
func (c *conn) confirmRun(b *batch, a Answer) {
	if a.Err != nil {
		return
	}
	runID := wire.RunOf(a.Reply.Text)
	b.identifies = runID == c.node.LatestRunID()
	if !b.identifies && runID != "" && c.left == nil {
		c.leave(errNewRun)
	}
}

// exchangeInLane sends b and waits up to a node timeout for the replies. If the server answers other pipelines meanwhile, the
// client may have sent b on a dead connection. exchangeInLane then gives up early, so that the callers have time to ask again.
func (br *bridge) exchangeInLane(b *batch) outcome {
	c, n, suspects := br.conn, br.conn.node, br.suspects
	var only keyID
	if len(b.laneKeys) == 1 {
		only = slices.Collect(maps.Keys(b.laneKeys))[0]
	}
	if err := suspects.enter(only); err != nil {
		return outcome{err: err}
	}
	ctx, cancel := context.WithCancel(br.ctx)
	defer cancel()
	done := make(chan outcome, 1)
	br.client.Go(func() {
		result := br.exchange(ctx, b)
		suspects.leave(only)
		done <- result
	})
	patience := n.patienceBesideLanes()
	if result, ok := pulse.Receive(br.ctx, n.Pulse, patience, done); ok {
		return result
	}
	c.mu.Lock()
	othersAreAnswered := c.arrival.Pulse > b.sent.Pulse
	c.mu.Unlock()
	if othersAreAnswered {
		return outcome{err: pipeline.HookError{Err: Broken(errors.New("the client has held up the commands for this key")), Silent: true}}
	}
	if result, ok := pulse.Receive(br.ctx, n.Pulse, n.Timeout-patience, done); ok {
		return result
	}
	return outcome{err: pipeline.HookError{Err: wire.NoAnswerWithin(n.Timeout), Silent: true}}
}

// patienceBesideLanes returns how long a pipeline may go unanswered before it counts as stuck, while lanes are sending extra
// pipelines. It is longer than the usual [Node.patience], because the client may have to connect for each of these pipelines.
func (n *Node) patienceBesideLanes() time.Duration { return n.Timeout * 3 / 4 }

// intercepted ends a batch that a hook has stopped, and marks its keys as possible causes. If all its calls have the same key
// and [Class], they fail with the hook's error. Otherwise unsent calls are queued for smaller pipelines, and calls that may
// have run fail with [ErrBroken], so that their owners retry. The goroutine that reads replies calls intercepted.
func (br *bridge) intercepted(b *batch, why pipeline.HookError) {
	c := br.conn
	calls, own := b.split()
	a := Answer{Err: Broken(why)}
	if areAlike := br.suspect(calls, !b.inLane() || why.Silent); areAlike {
		a = Answer{Err: why, Unsent: why.Unsent, Intercepted: true}
	} else if why.Unsent {
		br.putBack(calls)
		calls = nil
	}
	if !b.inLane() {
		br.doubted.Store(true)
	}
	c.pop(b, why)
	for _, r := range slices.Concat(own, calls) {
		r.call.Owner.Answer(r.call, a)
	}
	c.node.rouse()
}

// putBack puts unsent requests at the front of br.waiting, so that they stay ahead of later calls for their keys.
func (br *bridge) putBack(requests []request) {
	first, now := make([]*diverted, len(requests)), br.conn.node.Pulse.Now()
	for i, r := range requests {
		first[i] = &diverted{r, r.keyID(), now}
	}
	br.conn.mu.Lock()
	defer br.conn.mu.Unlock()
	br.waiting = append(first, br.waiting...)
	br.addLane()
}

// suspect marks the keys of a stopped pipeline to be sent in smaller groups, and reports whether all calls have the same key and
// Class. With singly, each key gets a pipeline of its own, provided that the lanes can send them all in a quarter of the node
// timeout. An innocent key then shares no second pipeline with the key that the hook stops.
func (br *bridge) suspect(calls []request, singly bool) (areAlike bool) {
	n, few := br.conn.node, 1
	if singly {
		few = int(min(maxSingles, maxLanes*max(1, n.Timeout/4/n.RoundTrip())))
	}
	return br.suspects.add(calls, few, n.Clock())
}

// suspectOldest is called when the worker gives up a silent bridge. A hook may be blocking on a key of the oldest batch, so these
// keys become suspects. If no new greeting was answered either, the server is the likelier cause, so the keys are not split up yet.
func (c *conn) suspectOldest(serverAnswers bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bridge != nil && c.open > 0 {
		calls, _ := c.batches.first().split()
		c.bridge.suspect(calls, true)
		if !serverAnswers {
			c.bridge.suspects.merge()
		}
	}
}

// closeLanes fails the calls in all lanes. It must be called with [conn.reader] held.
func (br *bridge) closeLanes(why error) {
	c := br.conn
	c.mu.Lock()
	open, waiting := slices.Clone(br.laneBatches.all()), br.waiting
	br.waiting = nil
	c.mu.Unlock()
	for _, b := range open {
		c.abandon(b, why)
	}
	for _, r := range waiting {
		r.call.Reject(why)
	}
}
