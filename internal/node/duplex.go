package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Open makes a node over one connection. It dials and greets as a client with these settings would,
// and then writes and reads the connection directly.
func Open(o Options, settings *redis.Options) *Node {
	n := newNode(o)
	ctx, cancel := context.WithCancel(context.Background())
	n.carrier = &duplex{
		node: n, connector: connector{node: n, settings: settings, ctx: ctx, cancel: cancel,
			results: make(chan result, maxTries)},
	}
	return n
}

// duplex carries calls over one connection. The worker writes, and a goroutine of the connection
// reads, so any number of batches may be under way. If the connection is silent, the worker may
// make a second one beside it.
type duplex struct {
	node      *Node
	connector connector
	conn      *conn         // nil: not connected; written by the worker, with the node locked
	reached   bool          // it was connected once
	connectBy time.Duration // without a new connection by then, the node is down
	noBeside  time.Duration // earliest time for a second connection

	buf   []byte
	slots []slot
}

func (d *duplex) inClient() bool   { return false } // the client stops when it is told to
func (d *duplex) connected() bool  { return d.conn != nil && d.conn.failure() == nil }
func (d *duplex) connecting() bool { return d.connector.busy }
func (d *duplex) pending() bool    { return d.oldest() != never }

func (d *duplex) oldest() time.Duration {
	if d.conn == nil {
		return never
	}
	return time.Duration(d.conn.oldest.Load())
}

func (d *duplex) turn(now time.Duration) {
	n := d.node
	if r, done := d.connector.done(); done {
		d.use(r, now)
	}
	if d.conn != nil {
		if err := d.conn.failure(); err != nil {
			d.lose(err, now)
		} else {
			d.watch(now)
		}
	}
	if d.conn != nil {
		d.send(now)
		return
	}
	if !n.down() && now >= d.lateAt() {
		n.breakWith(d.advised(lateError{d.allowed()}), now)
	}
	if now >= d.connector.due() && n.mayConnect() {
		d.connector.start(now)
	}
}

func (d *duplex) next(now time.Duration, queued bool) time.Duration {
	n := d.node
	switch {
	case len(d.connector.results) > 0:
		return now
	case d.conn == nil && n.fault == nil:
		return min(d.lateAt(), d.connector.due())
	case d.conn == nil:
		return d.connector.due()
	case queued, d.conn.failure() != nil, d.conn.link.login.fresh.Load() != nil:
		return now
	}
	_, due := d.concern()
	if n.watched.Load() && d.pending() {
		due = min(due, now+watchedSilence) // an answer does not wake the worker, and silence counts from it
	}
	return min(due, n.nextDebt(now))
}

// send writes the queued commands in one piece, up to about maxBytes.
func (d *duplex) send(now time.Duration) {
	n, c := d.node, d.conn
	d.buf, d.slots = c.introduction(d.buf[:0], d.slots[:0], now)
	for len(d.buf) < maxBytes && n.collect(now) {
		n.plan.make(n.batch)
		n.mu.Lock()
		single := n.single
		n.mu.Unlock()
		d.buf, d.slots = n.plan.encode(d.buf, d.slots, n, single)
		n.plan.clear()
		clear(n.batch)
	}
	if len(d.slots) == 0 {
		return
	}
	d.slots[len(d.slots)-1].batch = batchOf(d.slots)
	c.write(d.buf, d.slots, now)
	clear(d.slots)
	if cap(d.buf) > 2*maxBytes {
		d.buf = nil
	}
}

// batchOf counts the calls of a batch. It returns -1 if the node itself asked all of them.
func batchOf(slots []slot) (calls int32) {
	for i := range slots {
		if !slots[i].call.isOwn() {
			calls++
		}
	}
	if calls == 0 {
		return -1
	}
	return calls
}

// close ends the connection and waits for its goroutines.
func (d *duplex) close(err error) {
	if d.conn != nil {
		d.drop(err, false, d.node.now())
	}
	d.connector.stop()
}

// use handles the connector's result: a new connection, or the reason why there is none.
func (d *duplex) use(r result, now time.Duration) {
	n := d.node
	beside := d.conn != nil
	switch {
	case r.err != nil && (beside || !n.down() && (d.connector.busy || d.connector.wasStopped(now))):
		return
	case r.err != nil:
		n.breakWith(d.advised(r.err), now)
		n.probeAt = max(now, d.connector.from+n.probeAt-now) // connecting has taken a part of the delay
		return
	case beside && !n.refuses.Load() && d.conn.arrived.Load() > int64(r.from):
		r.link.end() // the first one was only slow
		return
	case beside:
		d.conn.drain() // its answers may be there, but the reader has not run yet
		d.drop(errSilent, true, now)
	}
	n.mu.Lock()
	d.conn = newConn(n, r.link, now)
	n.mu.Unlock()
	d.reached = true
	n.callScripts(r.link.scripting)
	n.measured(0, r.link.roundTrip)
	n.mend(now)
	d.conn.told.Store(n.meet(r.link.identity))
	n.Pulse.touch(n.Clock())
	n.introduce()
	go d.conn.read()
}

var errSilent = errors.New("the connection died without a word")

// advised adds advice to an error of a node that was never reached.
func (d *duplex) advised(err error) error {
	if d.reached {
		return err
	}
	return mismatch(err, d.connector.settings.TLSConfig != nil)
}

// lateAt returns when a node counts as down if it is still not connected.
func (d *duplex) lateAt() time.Duration {
	if d.node.contact.Load() == 0 {
		return contactTimeouts * d.node.Timeout // the pulse is as old as the node
	}
	return d.connectBy
}

// allowed returns how long the node has had to connect at lateAt.
func (d *duplex) allowed() time.Duration {
	if d.node.contact.Load() == 0 {
		return d.lateAt()
	}
	return d.node.Timeout
}

// lateError is the fault of a node not connected in time.
type lateError struct{ after time.Duration }

func (e lateError) Timeout() bool { return true }
func (e lateError) Error() string {
	return fmt.Sprintf("not connected within %v", clock.Rounded(e.after))
}

// lose drops a broken connection. If it was good for a while, its end says little about the node:
// the next connection is made at once, and takes over the unanswered calls. If connections break
// again and again, the delays grow. The node is down when a delay is too long for the waiting calls.
func (d *duplex) lose(err error, now time.Duration) {
	n := d.node
	d.connectBy = now + n.Timeout
	d.drop(err, true, now)
	if now-n.upSince >= steadyPeriod || n.failures == 0 {
		n.failures, n.probeAt = 1, now
		n.lastTry = n.lastTry || n.stopping.Load() // the releases under way need this next connection
		return
	}
	if probeDelay(n.failures, 0) >= n.Timeout/2 {
		n.breakWith(err, now)
		return
	}
	n.probeAt = now + probeDelay(n.failures, rand.Float64())
	n.failures++
	d.connectBy = n.probeAt + n.Timeout
}

// drop ends the connection, and fails its open calls.
func (d *duplex) drop(err error, broken bool, now time.Duration) {
	n, c := d.node, d.conn
	n.mu.Lock()
	d.conn = nil
	n.mu.Unlock()
	c.end(err)
	c.link.end()
	<-c.exited
	var failed []*Call
	calls := int32(0)
	for _, s := range c.takeAll() {
		calls = max(calls, s.batch)
		failed = append(failed, s.call)
	}
	if err = wire.Explain(err); broken {
		err = fmt.Errorf("%w: %w", ErrBroken, err)
	}
	if calls > 0 && n.Hooks.Sent != nil {
		n.Hooks.Sent(int(calls), now-c.since, err)
	}
	for _, call := range failed {
		call.fail(err)
	}
}
