package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A hook of the client sees whole pipelines, so if it refuses, panics on or holds up one key, it stops all calls in the
// pipeline. The hook does not say which key was the cause. So all keys of a stopped pipeline become suspects
// (suspects.go), and the pipeline's calls are tried again. The calls for a suspect travel in a lane, which sends them
// in pipelines of their own. If a hook stops a lane's pipeline, or the pipeline gets no answer, neither the connection
// nor the node counts as failed.

// promptRefusal is how soon a hook must return an error for the pipeline to count as unsent. A later error proves
// nothing, because some hooks pass the pipeline on from another goroutine, and stop waiting for it after a time limit.
const promptRefusal = 20 * time.Millisecond

var errHeldUp = errors.New("earlier commands for this key are still held up in the client, probably by a hook")

// lane holds the calls for one suspect, which a goroutine sends in order. conn.mu guards the fields.
type lane struct {
	id      keyID
	waiting []request
	open    *batch // the batch that was sent and is not fully answered, or nil
}

// divert moves the requests for suspects into their lanes, and returns the other requests. The worker calls it.
func (br *bridge) divert(requests []request) (others []request) {
	c, suspects := br.conn, &br.client.suspects
	if !suspects.remain(c.node.Clock) && br.laneCount.Load() == 0 {
		return requests
	}
	now := c.node.Clock()
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(requests, func(r request) bool {
		id := r.keyID()
		l := br.lanes[id] // a lane may outlast the suspicion, and no later call may overtake the calls in the lane
		if l == nil && !suspects.has(id, now) {
			return false
		}
		if l == nil {
			l = &lane{id: id}
			br.lanes[id] = l
			br.laneCount.Add(1)
			br.client.group.Go(func() { br.runLane(l) })
		}
		l.waiting = append(l.waiting, r)
		return true
	})
}

func (br *bridge) runLane(l *lane) {
	for br.ctx.Err() == nil {
		b, dropped := br.nextBatch(l)
		for _, r := range dropped {
			r.call.reject(errDropped)
		}
		if b == nil {
			return
		}
		br.deliver(b, br.exchangeInLane(l, b))
	}
}

// nextBatch opens a batch with the next calls of a lane, and also returns the dropped calls that it has skipped. If no
// calls are left, it removes the lane and returns a nil batch. While the key is a suspect, all calls in a batch have
// the same class, because a hook may refuse acquires and let other calls through.
func (br *bridge) nextBatch(l *lane) (b *batch, dropped []request) {
	c, n := br.conn, br.conn.node
	isSuspect := br.client.suspects.has(l.id, n.Clock())
	c.mu.Lock()
	defer c.mu.Unlock()
	var requests []request
	for ; len(l.waiting) > 0 && len(requests) < maxChunk; l.waiting = l.waiting[1:] {
		r := l.waiting[0]
		if isDropped(r.call) {
			dropped = append(dropped, r)
			continue
		}
		if isSuspect && len(requests) > 0 && r.call.Class != requests[0].call.Class {
			break
		}
		requests = append(requests, r)
	}
	if len(requests) == 0 {
		delete(br.lanes, l.id)
		br.laneCount.Add(-1)
		n.rouse() // the worker may be waiting for the lanes to end, so that it can exit
		return nil, dropped
	}
	b = &batch{lane: l, sent: n.Pulse.moment()}
	out := encoder{node: n, batch: b, keepsArgs: true, scripting: c.out.scripting, evaled: map[string]bool{}}
	out.single.Store(true)
	if !n.Trusted && slices.ContainsFunc(requests, func(r request) bool { return r.call.dependsOnRun() }) {
		out.addOwn(infoServer, func(a Answer) { c.confirmRun(b, a) })
	}
	out.add(requests)
	l.open = b
	return b, dropped
}

// confirmRun handles the answer to the INFO in a lane's batch. It records in b whether the server's run is still the
// known run, and ends the connection if the server names a different run. Unlike [conn.meetAgain], it does not update
// what the node knows of the server, so the connection's own INFO questions do not depend on any lane.
func (c *conn) confirmRun(b *batch, a Answer) {
	runID := wire.RunOf(a.Reply.Text)
	b.identifies = a.Err == nil && runID == c.node.latestRunID()
	if !b.identifies && runID != "" && c.left == nil {
		c.leave(errNewRun)
	}
}

// exchangeInLane is [bridge.exchange] with a time limit. If the pipeline gets no answer while other pipelines do,
// exchangeInLane gives up early, so that there is time to ask again: the client may merely have sent the pipeline on a
// dead connection.
func (br *bridge) exchangeInLane(l *lane, b *batch) outcome {
	c, n, suspects := br.conn, br.conn.node, &br.client.suspects
	if !suspects.enter(l.id) {
		return outcome{err: hookError{error: errHeldUp, unsent: true}}
	}
	ctx, cancel := context.WithCancel(br.ctx)
	defer cancel()
	done := make(chan outcome, 1)
	br.client.group.Go(func() {
		result := br.exchange(ctx, b)
		suspects.leave(l.id)
		done <- result
	})
	patience := n.patienceBesideLanes()
	if result, ok := br.await(done, patience); ok {
		return result
	}
	c.mu.Lock()
	othersAreAnswered := c.arrival.pulse > b.sent.pulse
	c.mu.Unlock()
	if othersAreAnswered {
		return outcome{err: hookError{error: broken(errors.New("the client has held up the commands for this key"))}}
	}
	if result, ok := br.await(done, n.Timeout-patience); ok {
		return result
	}
	return outcome{err: hookError{error: fmt.Errorf("no answer within %v", n.Timeout)}}
}

// patienceBesideLanes returns the longer limit that replaces [Node.patience] while there are lanes. Each lane may need
// a new connection, and the client serves the waiting pipelines in any order.
func (n *Node) patienceBesideLanes() time.Duration { return n.Timeout * 3 / 4 }

// await returns the outcome that arrives on done. It returns false if no outcome arrives within d, measured by the
// pulse, or if the connection ends first.
func (br *bridge) await(done <-chan outcome, d time.Duration) (outcome, bool) {
	limit := br.conn.node.Pulse.Timer(d)
	defer limit.Stop()
	for {
		select {
		case result := <-done:
			return result, true
		case <-br.ctx.Done():
			return outcome{}, false
		case <-limit.C:
			if limit.Over() {
				return outcome{}, false
			}
		}
	}
}

// intercepted ends a batch that a hook has stopped, and makes suspects of the batch's keys. If all calls in the batch
// have the same key and class, they fail with the hook's error. Otherwise each call gets another try in a lane: if
// nothing was sent, the worker sends the calls again at once, and if they may have run, they fail with [ErrBroken] so
// that their owners retry. The reader calls intercepted.
func (br *bridge) intercepted(b *batch, why hookError) {
	c, n := br.conn, br.conn.node
	calls, own := b.split()
	areAlike := !slices.ContainsFunc(calls, func(r request) bool {
		return r.call.Class != calls[0].call.Class || r.keyID() != calls[0].keyID()
	})
	period, a := suspectTimeouts*n.Timeout, Answer{Err: broken(why)}
	if areAlike {
		period, a = max(period, culpritPeriod), Answer{Err: why, Unsent: why.unsent, Intercepted: true}
	}
	br.client.suspects.add(calls, n.Clock().Add(period))
	if b.lane == nil {
		br.doubted.Store(true)
	}
	if !areAlike && why.unsent {
		c.returnToWorker(calls)
		calls = nil
	}
	c.pop(b, why)
	for _, r := range slices.Concat(own, calls) {
		r.call.Owner.Answer(r.call, a)
	}
	n.rouse()
}

// suspectOldest makes suspects of the keys in the oldest open batch, which has been silent for too long.
func (c *conn) suspectOldest() {
	if c.bridge == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open > 0 {
		calls, _ := c.batches.first().split()
		c.bridge.client.suspects.add(calls, c.node.Clock().Add(suspectTimeouts*c.node.Timeout))
	}
}

// closeLanes fails the calls in all lanes. It must be called after [bridge.awaitReader].
func (br *bridge) closeLanes(why error) {
	c := br.conn
	var open []*batch
	var waiting []request
	c.mu.Lock()
	for _, l := range br.lanes {
		if l.open != nil {
			open = append(open, l.open)
		}
		waiting, l.waiting = append(waiting, l.waiting...), nil
	}
	c.mu.Unlock()
	for _, b := range open {
		c.abandon(b, why)
	}
	for _, r := range waiting {
		r.call.reject(why)
	}
}
