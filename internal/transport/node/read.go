package node

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/wire"
)

// Read reads from the socket, and notes when data arrived.
func (c *conn) Read(p []byte) (int, error) {
	<-c.reader
	defer func() { c.reader <- struct{}{} }()
	n, err := c.socket.Read(p)
	if n > 0 {
		c.noteArrival(true)
		if c.mayBlock.Load() && !c.node.Stopping() {
			_ = c.socket.SetWriteDeadline(time.Now().Add(c.writeLimit()))
		}
	}
	return n, err
}

// noteArrival notes that replies have arrived. With a bridge, only those of the oldest open batch end the silence.
func (c *conn) noteArrival(endsSilence bool) {
	now := c.node.Pulse.Moment()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.arrival, c.answered = now, true
	if endsSilence {
		c.silentSince = now
	}
	if c.isStalled {
		c.isStalled = false
		c.node.rouse()
	}
}

// read is the reader of a socket. It delivers replies until the connection ends, and then calls done.
func (c *conn) read(done func()) {
	defer close(c.exited)
	defer done()
	c.reader <- struct{}{}
	defer func() { <-c.reader }()
	for c.readReply() {
		// If a caller has failed to read a reply, the rest of that could pass for another.
		if c.batch == nil && c.restIfAlone() && c.state().err != nil {
			return
		}
	}
}

// readReply reads one reply or push from the socket, and delivers it. If that fails, it ends the connection, and returns false.
func (c *conn) readReply() bool {
	v, err := c.replies.Read()
	if err == nil && v.Kind == wire.Push {
		if v.TellsOfFlush() {
			c.tellOfFlush(true)
		}
		return true
	}
	if err == nil && c.batch == nil {
		if c.batch = c.first(); c.batch == nil {
			err = unasked(v)
		}
	}
	if err != nil {
		if c.login.HasPassword() {
			err = wire.Redact(err)
		}
		c.fail(err)
		return false
	}
	c.login.Redact(&v)
	if last := c.hear(c.batch, v); last {
		c.out.recycle(c.batch)
		if c.batch = nil; c.node.stopping.Load() {
			c.node.rouse() // only then does the worker wait for replies
		}
	}
	return c.left != errNoRESP3 // see judgeHello
}

// unasked returns the error for a reply to no command. A server may send one to explain why it
// closes the connection.
func unasked(v wire.Value) error {
	if err := v.Err(); err != nil {
		return &wire.Unreached{Err: err}
	}
	return errors.New("a reply to no command")
}

// hear gives the calls of the next command in a batch their parts of its reply.
func (c *conn) hear(b *batch, v wire.Value) (last bool) {
	requests := b.requests[b.answered:][:1+b.requests[b.answered].shared]
	if requests[0].asking { // if ASKING has failed, the command is redirected again
		requests[0].asking = false
		requests[0].call.NoAsking = wire.DeniesCommand(v.Err())
		return false
	}
	b.answered += len(requests)
	handedBack := v.Kind == wire.Failure && c.handBack(requests, v)
	if last = b.answered == len(b.requests); last {
		c.pop(b, nil) // before the answers, so that the time their owners take is not the server's silence
	}
	if handedBack {
		return last
	}
	router := c.node.routerOf(&requests[0])
	if router != nil && wire.IsRedirection(v) {
		router.Redirect(requests[0].call, requests[0].cmd, v)
		return last
	}
	identified := c.bridge == nil || b.identifies || c.node.Trusted
	for i := range requests {
		call, a := requests[i].call, Answer{Reply: v, Known: identified && c.known.Load()}
		if v.Kind == wire.Failure || c.left != nil || c.node.replica.Load() || c.node.isMisnamed() {
			a = c.vet(call.Class, a)
		}
		switch {
		case a.Err != nil:
		case call.Class == Acquire || call.Class == Renew:
			c.countAnswer(&requests[i], a.Reply.Err())
		case !requests[i].cmd.Own():
			if part, ok := wire.ReplyToRelease(v, i, len(requests)); ok {
				a.Reply = part
			}
		}
		if router != nil {
			a.Via = Link{&c.node.ended, b.ended}
			router.Answer(call, a)
		} else {
			call.Owner.Answer(call, a)
		}
	}
	return last
}

// drain gives the reader a last moment for data that has arrived. The reader of a socket has failed after that.
func (c *conn) drain() {
	if c.bridge != nil {
		time.Sleep(pulse.Period)
		return
	}
	if c.socket.SetReadDeadline(time.Now().Add(pulse.Period)) != nil {
		c.hangUp()
	}
	<-c.exited
}
