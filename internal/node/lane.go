package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// A hook of the client sees whole pipelines, so one key that it refuses, panics on or holds up stops all calls in that
// pipeline. Nothing tells which key it was. So all keys of such a pipeline become suspects (suspects.go), and its calls
// are tried again. The calls of a suspect travel in a lane: pipelines of their own, whose failure or silence is neither
// that of the connection nor of the node.

// promptRefusal is how soon an error must come to show that a hook has not passed the pipeline on. Some hooks do that
// on another goroutine, and give up after a time limit.
const promptRefusal = 20 * time.Millisecond

var errHeldUp = errors.New("earlier commands for this key are still held up in the client, probably by a hook")

// lane is the calls of one suspect, which a goroutine sends in their order. conn.mu guards it.
type lane struct {
	id      keyID
	waiting []request
	open    *batch // sent and not fully answered, or nil
}

// divert moves the requests of suspects into their lanes, and returns the others. The worker calls it.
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
		l := br.lanes[id] // it may outlast the suspicion, and nothing must overtake its calls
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

// nextBatch opens a batch with the next calls of a lane, or ends the lane if there are none. While the key is a
// suspect, the calls are of one class, because a hook may refuse only acquires.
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
		n.rouse() // it may be stopping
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

// confirmRun takes the answer to the INFO of a lane. Unlike [conn.meetAgain] it teaches the node nothing, so the
// questions of the connection do not depend on a lane.
func (c *conn) confirmRun(b *batch, a Answer) {
	runID := wire.RunOf(a.Reply.Text)
	b.identifies = a.Err == nil && runID == c.node.latestRunID()
	if !b.identifies && runID != "" && c.left == nil {
		c.leave(errNewRun)
	}
}

// exchangeInLane is [bridge.exchange] with a time limit. A pipeline that is silent while others are answered is given
// up early, so that there is time to ask again: it may only have met a dead connection of the client.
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

// patienceBesideLanes replaces [Node.patience] while there are lanes. Each may need a new connection, and the client
// serves the waiting pipelines in any order.
func (n *Node) patienceBesideLanes() time.Duration { return n.Timeout * 3 / 4 }

// await returns false if there is no outcome within d by the pulse, or the connection has ended.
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

// intercepted ends a batch that a hook has stopped. If its calls are all alike, they fail. Otherwise each gets another
// try in a lane: at once if nothing was sent, and else by its owner. The reader calls it.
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

// closeLanes fails the calls in all lanes. It follows [bridge.awaitReader].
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
