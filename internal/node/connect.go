package node

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// connector makes connections, one at a time, in its own goroutine. Its methods belong to the
// worker.
type connector struct {
	node    *Node
	client  *redis.Client
	dialer  *Dialer
	ctx     context.Context
	cancel  context.CancelFunc
	results chan result

	busy  bool
	from  time.Duration // when it last began
	since clock.Instant // the same by the clock
}

// result is the outcome of making a connection.
type result struct {
	link link
	err  error
}

// link is a connection after its greeting.
type link struct {
	net.Conn
	identity identity
	end      func() // closes it and gives it back to the client
}

const greetMin = 2 * time.Second // dial and greeting may take at least this long

// start begins to make a connection. It wakes the worker when there is a result.
func (c *connector) start(now time.Duration) {
	n := c.node
	c.busy, c.from, c.since = true, now, n.Clock()
	if !n.down() { // otherwise the node has been blamed already
		n.Pulse.touch(c.since)
	}
	go func() {
		l, err := c.connect(max(greetMin, 2*contactTimeouts*n.Timeout))
		c.results <- result{l, err}
		n.stir()
	}()
}

// done returns the result, if there is one.
func (c *connector) done() (r result, ok bool) {
	select {
	case r = <-c.results:
		c.busy = false
		return r, true
	default:
		return r, false
	}
}

// wasStopped reports whether this process stood still for a node timeout since the connector began.
// The limits of the client library do not allow for that.
func (c *connector) wasStopped(now time.Duration) bool {
	return c.node.Clock().Since(c.since)-(now-c.from) >= c.node.Timeout
}

// stop cancels a connection still being made, and waits for the result.
func (c *connector) stop() {
	c.cancel()
	if !c.busy {
		return
	}
	if r := <-c.results; r.err == nil {
		r.link.end()
	}
}

// connect dials. Then the client greets and authenticates, as its options say.
func (c *connector) connect(limit time.Duration) (link, error) {
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	conn, err := c.dialer.dial(ctx, c.dialer.network, c.dialer.addr)
	if err != nil {
		return link{}, late(err, limit)
	}
	g := &greeting{Conn: conn}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	c.dialer.offer(g)
	held := c.client.EphemeralConn()
	end := func() {
		_ = conn.Close()
		_ = held.Close()
	}
	id := identity{sent: c.node.Clock()}
	server, persistence := newCommand(infoServer), newCommand(infoPersistence)
	pipe := held.Pipeline()
	_ = pipe.BatchProcess(ctx, server, persistence) // only queues
	_, execErr := pipe.Exec(ctx)
	err = id.read(server, persistence, execErr)
	if !stop() { // it has closed the connection, so err says nothing about the node
		err = context.DeadlineExceeded
	}
	if err != nil {
		end()
		return link{}, late(g.explain(err), limit)
	}
	_ = conn.SetDeadline(time.Time{})
	return link{conn, id, end}, nil
}

// late returns err, or a lateError if err is the end of a time limit.
func late(err error, limit time.Duration) error {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		return lateError{limit}
	}
	return err
}

// replyOf returns the node's reply to a command of a pipeline. execErr is the error of the
// pipeline. A null reply is nil without an error.
func replyOf(cmd *redis.Cmd, execErr error) (any, error) {
	reply, err := cmd.Result()
	switch {
	case errors.Is(err, redis.Nil):
		return nil, nil
	case err != nil:
		return nil, err
	case reply == nil:
		// If the server refuses the new connection, for a wrong password for instance, the client
		// leaves the commands of a pipeline without a reply and without an error.
		if execErr == nil {
			execErr = errors.New("no reply")
		}
		return nil, &wire.Unreached{Err: execErr}
	}
	return reply, nil
}
