package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/wire"
)

// conn is a connection to the server. The worker writes batches (write.go), and a goroutine of the connection, the
// reader, delivers the replies (read.go). With a bridge, the goroutines of its pipelines take turns as the reader.
type conn struct {
	node       *Node
	socket     *handshake.Socket // nil with a bridge
	bridge     *bridge           // nil with a socket
	login      *handshake.Login  // never nil
	greeting   handshake.Greeting
	likeClient bool          // it was found to lead where the client of the node does
	exited     chan struct{} // closed by the reader of a socket as its last act

	// reader is a lock with room for one, whose holder is the reader. The reader of a socket lets it go only while it waits for
	// data. The worker takes it to begin a stall, and for good when it closes a bridge.
	reader chan struct{}

	// rests has no buffer. The reader sends on it to begin a loan, and the worker to end that (loan.go).
	rests chan struct{}

	known    atomic.Bool  // Met has accepted the latest identity
	asking   atomic.Int32 // open questions for the identity
	probing  atomic.Bool  // a probe has no answer yet
	mayBlock atomic.Bool  // the worker is in a write whose deadline moves with each reply
	recalled atomic.Bool  // the worker is waiting for the end of a loan

	// These belong to the reader.
	replies    *wire.Reader // of a socket
	batch      *batch       // the open batch that has got some of its replies, or nil
	left       error        // why the replies that still arrive do not count
	accepted   string       // the Key of the latest acquire or renewal that had no error
	acceptedAt clock.Instant
	probedAt   clock.Instant // see probeWrites

	// These belong to the worker.
	out             encoder
	hasAskedToTrack bool
	isLent          bool         // a caller stands in for the worker
	asked           pulse.Moment // for the identity, the last time
	askedRole       clock.Instant
	askedCounts     clock.Instant // see [Router.Probe]
	deadline        time.Time     // for writes, as the worker has last set it
	stalledUntil    clock.Instant // the end of the latest stall; zero if there was none

	mu         sync.Mutex
	batches    fifo[*batch] // written, and not fully answered
	handedBack []request
	arrival    pulse.Moment // of the latest reply
	connState
}

// connState is what the worker needs to know of the reader.
type connState struct {
	err         error        // why the connection has ended
	open        int          // requests in the batches that are not fully answered
	restores    int          // how many of those are restores, with a bridge
	repeats     int          // the sum of their repeats
	silentSince pulse.Moment // the last arrival, or the first write after all had been answered; see also pop
	overlapped  bool         // the oldest open batch was sent beside others
	answered    bool         // something has arrived since the greeting
	rewrites    bool         // there are requests that were handed back
	lanes       bool         // there are calls in lanes
	isStalled   bool         // it has timed out, and nothing has arrived since; see stall.go
}

func newConn(n *Node, greeting handshake.Greeting, login *handshake.Login) *conn {
	return &conn{
		node: n, login: login, greeting: greeting, asked: greeting.Asked, exited: make(chan struct{}),
		reader: make(chan struct{}, 1), rests: make(chan struct{}),
		out: encoder{
			node: n, batch: new(batch), spare: make(chan *batch, maxSpare),
			scripting: greeting.Scripting, sent: map[string]bool{},
		},
	}
}

func (c *conn) state() connState {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rewrites = len(c.handedBack) > 0
	c.lanes = c.bridge != nil && c.bridge.lanes > 0
	return c.connState
}

// push adds an open batch, and reports whether the socket is stalled. The pulse beats for as long as there is an open batch.
func (c *conn) push(b *batch, now pulse.Moment) (isStalled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == 0 {
		c.node.Pulse.Hold()
		now.Pulse = max(now.Pulse, c.node.Pulse.At(now.Clock)) // the process may have stopped while the pulse rested
		c.silentSince, c.overlapped = now, b.overlaps
		c.node.oldest.Store(int64(now.Pulse))
	}
	b.sent, b.isOfStall, b.ended = now, c.isStalled, c.node.Ended()
	c.open += len(b.requests)
	c.restores += b.restores
	c.repeats += b.repeats
	c.batches.push(b)
	return c.isStalled
}

// first returns the oldest open batch, or nil.
func (c *conn) first() *batch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open == 0 {
		return nil
	}
	return c.batches.first()
}

// pop removes an open batch, and reports it as answered, or as failed with err.
func (c *conn) pop(b *batch, err error) {
	n := c.node
	c.mu.Lock()
	if b.inLane() {
		c.bridge.laneBatches.remove(func(open *batch) bool { return open == b })
	} else {
		c.remove(b)
	}
	elapsed := c.arrival.Latency(b.sent)
	c.mu.Unlock()
	if b.isOfStall {
		return
	}
	if err != nil {
		elapsed = n.Pulse.Moment().Latency(b.sent)
	} else if !b.inLane() {
		n.measured(elapsed)
	}
	n.reportBatch(b, elapsed, err)
}

func (n *Node) reportBatch(b *batch, elapsed time.Duration, err error) {
	if calls := len(b.requests) - b.own; calls > 0 && n.Hooks.Sent != nil {
		n.Hooks.Sent(calls, elapsed, err)
	}
}

// remove takes a batch out of the open ones. With a socket that is the oldest one. With a bridge, replies on another
// connection of the client say nothing of the oldest, which stays silent. The caller holds c.mu.
func (c *conn) remove(b *batch) {
	n := c.node
	if c.batches.first() == b {
		c.batches.pop()
	} else {
		c.batches.remove(func(open *batch) bool { return open == b })
	}
	c.restores -= b.restores
	c.repeats -= b.repeats
	if c.open -= len(b.requests); c.open > 0 {
		oldest := c.batches.first()
		n.oldest.Store(int64(oldest.sent.Pulse))
		if c.bridge != nil {
			c.silentSince, c.overlapped = oldest.sent, oldest.overlaps
		}
	} else {
		n.oldest.Store(int64(never))
		n.Pulse.LetGo()
	}
}

// fail marks the connection as ended. Only the first reason counts.
func (c *conn) fail(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err == nil {
		c.err = why
		c.node.ended.Add(1)
		c.node.rouse()
	}
}

// leave ends the connection because it leads to the wrong server. The reader calls it.
func (c *conn) leave(why error) {
	c.left = why
	c.fail(why)
}

// close ends a connection that is in use, and fails its open calls.
func (c *conn) close(why error) {
	c.fail(why)
	c.disarm()
	c.end(why)
}

// end is close without regard to late commands.
func (c *conn) end(why error) {
	c.fail(why)
	c.hangUp()
	if c.bridge != nil {
		c.reader <- struct{}{} // no reply is being delivered now, or will be
		c.bridge.closeLanes(why)
	} else {
		<-c.exited
	}
	c.failHandedBack(why)
	for b := c.first(); b != nil; b = c.first() {
		c.abandon(b, why)
	}
}

// abandon fails the calls of an open batch that have no answer yet.
func (c *conn) abandon(b *batch, why error) {
	c.pop(b, why)
	for _, r := range b.requests[b.answered:] {
		r.call.Owner.Answer(r.call, Answer{Err: why, Unsent: b.unsent})
	}
}

func (c *conn) hangUp() {
	if c.bridge != nil {
		c.bridge.cancel()
		return
	}
	c.socket.HangUp()
}

// Broken returns an [ErrBroken] with this cause.
func Broken(why error) error { return fmt.Errorf("%w: %w", ErrBroken, wire.Explain(why)) }
