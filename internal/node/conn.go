package node

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

// conn is a connection in use. It keeps the unanswered commands in order. The worker writes, and
// the connection's own goroutine reads.
type conn struct {
	node   *Node
	link   link
	reader *wire.Reader
	since  time.Duration
	exited chan struct{} // closed when the reading goroutine has exited

	arrived atomic.Int64 // when something last arrived
	oldest  atomic.Int64 // when the oldest command without an answer was sent, or never
	told    atomic.Bool  // the server has said who it is

	mu     sync.Mutex
	open   fifo[slot] // unanswered commands
	broken error
	asking bool // INFO has been sent and not answered yet

	wrote   time.Duration // last write; this and the next three fields belong to the worker
	asked   time.Duration // when INFO was last sent
	idle    bool          // the connection was idle: send INFO
	limited time.Time     // when the deadline for writes was set
	group   []*Call       // belongs to the reading goroutine
}

func newConn(n *Node, l link, now time.Duration) *conn {
	c := &conn{node: n, link: l, since: now, exited: make(chan struct{}), wrote: now, asked: now}
	c.arrived.Store(int64(now))
	c.oldest.Store(int64(never))
	c.reader = wire.NewReader(c)
	return c
}

// Read feeds the reader, and notes when data arrived.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.link.Read(p)
	if n > 0 {
		c.arrived.Store(int64(c.node.now()))
	}
	return n, err
}

func (c *conn) failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.broken
}

// end marks the connection as broken. Only the first reason counts.
func (c *conn) end(err error) {
	c.mu.Lock()
	if c.broken == nil {
		c.broken = err
		c.node.ended.Add(1)
	}
	c.mu.Unlock()
}

// write sends a batch. It stores the slots first, so they are there when the first reply arrives.
func (c *conn) write(b []byte, slots []slot, now time.Duration) {
	for i := range slots {
		slots[i].sent = now
	}
	c.mu.Lock()
	c.open.push(slots...)
	c.note()
	c.mu.Unlock()
	c.wrote = now
	// A write blocks when a hung server takes no more bytes. Setting a deadline costs more than a
	// small write, so one deadline serves for many.
	if t := time.Now(); t.Sub(c.limited) > c.node.Timeout/2 {
		c.limited = t
		_ = c.link.SetWriteDeadline(t.Add(c.node.Timeout))
	}
	if _, err := c.link.Write(b); err != nil {
		c.drain() // the server may have said why
		c.end(err)
	}
}

// drain gives the reader a last moment for data already received, and waits until it has exited.
func (c *conn) drain() {
	_ = c.link.SetReadDeadline(time.Now().Add(beatPeriod))
	<-c.exited
}

// read hands out replies until the connection ends.
func (c *conn) read() {
	defer func() {
		c.node.stir()
		close(c.exited)
	}()
	for {
		v, err := c.reader.Read()
		if err != nil {
			c.end(err)
			return
		}
		s, ok := c.pop()
		if !ok {
			c.end(unasked(v))
			return
		}
		c.hear(s, v)
	}
}

// unasked returns the error for a reply to no command. A server may send one to explain why it
// closes the connection.
func unasked(v wire.Value) error {
	if err := v.Err(); err != nil {
		return &wire.Unreached{Err: err}
	}
	return errors.New("a reply to no command")
}

// pop moves the calls of the oldest command into the group, and returns its last slot.
func (c *conn) pop() (last slot, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.len() == 0 {
		return slot{}, false
	}
	last = c.open.pop()
	c.group = append(c.group[:0], last.call)
	for range last.more {
		last = c.open.pop()
		c.group = append(c.group, last.call)
	}
	c.note()
	return last, true
}

func (c *conn) takeAll() []slot {
	c.mu.Lock()
	defer c.mu.Unlock()
	slots := c.open.takeAll()
	c.note()
	return slots
}

// note updates the time when the oldest unanswered command was sent. The caller holds c.mu.
func (c *conn) note() {
	oldest := never
	if c.open.len() > 0 {
		oldest = c.open.items[c.open.head].sent
	}
	c.oldest.Store(int64(oldest))
}

// hear gives each call of the group its part of a reply.
func (c *conn) hear(last slot, v wire.Value) {
	n := c.node
	if last.batch != 0 {
		n.measured(int(last.batch), time.Duration(c.arrived.Load())-last.sent)
	}
	if n.repeat(c.group, v) {
		return
	}
	if first := c.group[0]; first.misses > 0 && !first.isOwn() && wire.Barred(v.Err()) {
		c.end(v.Err()) // the next greeting finds out whether any way to call scripts is left
		n.stir()
	}
	n.deliver(c.group, v, c.told.Load())
	clear(c.group)
	if n.stopping.Load() && c.oldest.Load() == int64(never) {
		n.stir()
	}
}

// deliver gives each call of a command its part of the reply.
func (n *Node) deliver(calls []*Call, v wire.Value, known bool) {
	if len(calls) > 1 && wire.RefusedTogether(v) {
		n.mu.Lock()
		n.single = true
		n.mu.Unlock()
		n.requeue(calls)
		return
	}
	for i, call := range calls {
		reply := v
		if part, ok := wire.ReplyToRelease(v, i, len(calls)); ok && call.Class == Release && !call.wide {
			reply = part
		}
		n.judge(call, reply)
		call.Owner.Answer(call, Answer{Reply: reply, Known: known})
	}
}
