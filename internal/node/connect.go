package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"os"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/address"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// maxTries bounds the open tries if a dialer ignores its ctx. Other tries end before there are so many.
const maxTries = int(address.ConnectLimit/watchedProbe) + 8

// connector makes connections. Each try has a goroutine and plenty of time, because a name server or
// a provider may be slow. A try may also hang although the server is back, so further ones begin
// beside it. The first success ends them all. The methods belong to the worker.
type connector struct {
	node     *Node
	settings *redis.Options
	results  chan result
	ctx      context.Context // of the tries since the last success
	cancel   context.CancelFunc

	open  int           // tries whose result has not been taken
	busy  bool          // the latest try is under way
	from  time.Duration // when it began
	since clock.Instant // the same by the clock
}

// result is the outcome of a try.
type result struct {
	link link
	err  error
	ctx  context.Context
	from time.Duration
}

// link is a connection after its greeting.
type link struct {
	net.Conn
	login     *login
	identity  identity
	scripting wire.Scripting
	roundTrip time.Duration
}

func (l link) end() {
	_ = l.Close()
	l.login.end()
}

// due returns when a node without a connection should begin the next try.
func (c *connector) due() time.Duration {
	switch n := c.node; {
	case c.open >= maxTries, c.busy && n.stopping.Load() && !n.lastTry:
		return never
	case !c.busy:
		return n.nextProbe(c.from)
	case n.watched.Load():
		return c.from + watchedProbe
	}
	return c.from + probeMax
}

// start begins a try. It wakes the worker when there is a result.
func (c *connector) start(now time.Duration) {
	n, ctx, limit := c.node, c.ctx, address.ConnectLimit
	if c.open == 0 {
		limit = max(limit, 2*contactTimeouts*n.Timeout)
	}
	c.open++
	c.busy, c.from, c.since = true, now, n.Clock()
	if !n.down() { // otherwise the node has been blamed already
		n.Pulse.touch(c.since)
	}
	go func() {
		l, err := n.connect(ctx, c.settings, limit)
		c.results <- result{l, err, ctx, now}
		n.stir()
	}()
}

// done returns a result, if there is one that still matters.
func (c *connector) done() (r result, ok bool) {
	for len(c.results) > 0 {
		if r, ok = c.take(); !ok {
			continue
		}
		if r.err == nil {
			c.cancel()
			c.ctx, c.cancel = context.WithCancel(context.Background())
		}
		c.busy = c.busy && r.err != nil && r.from != c.from
		return r, true
	}
	return r, false
}

// take waits for a result. It discards that of a cancelled try, which may have met a former server.
func (c *connector) take() (r result, wanted bool) {
	r = <-c.results
	c.open--
	if wanted = r.ctx.Err() == nil; !wanted && r.err == nil {
		r.link.end()
	}
	return r, wanted
}

// wasStopped reports whether this process stood still for a node timeout since the latest try began.
// The limits of the client library do not allow for that.
func (c *connector) wasStopped(now time.Duration) bool {
	return c.node.Clock().Since(c.since)-(now-c.from) >= c.node.Timeout
}

// stop cancels all tries, and waits for them.
func (c *connector) stop() {
	c.cancel()
	for c.open > 0 {
		c.take()
	}
}

// connect dials and greets. The link that it returns is good for every call.
func (n *Node) connect(ctx context.Context, o *redis.Options, limit time.Duration) (link, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := dialSafely(ctx, o.Dialer, cmp.Or(o.Network, "tcp"), o.Addr)
	if err != nil {
		return link{}, late(err, limit)
	}
	l := link{Conn: conn, login: &login{rotated: n.stir}}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = n.greet(ctx, o, &l)
	if !stop() { // it has closed the connection, so err says nothing about the node
		err = context.DeadlineExceeded
	}
	if err != nil {
		l.end()
		return link{}, late(err, limit)
	}
	_ = conn.SetDeadline(time.Time{})
	return l, nil
}

// greet lends a new connection to a client, which authenticates as its options say. Then it asks who
// the server is, and gives it the scripts.
func (n *Node) greet(ctx context.Context, o *redis.Options, l *link) error {
	g, settings := &greeting{Conn: l.Conn}, *o
	settings.ReadTimeout, settings.WriteTimeout = -1, -1 // ctx is the only limit
	var sent time.Duration
	client := safeClient(settings,
		func(context.Context, string, string) (net.Conn, error) { return g, nil },
		func(ctx context.Context) (string, string, error) { return l.login.begin(ctx, o) },
		func() { l.identity.sent, sent = n.Clock(), n.now() })
	defer func() { _ = client.Close() }()
	held := client.EphemeralConn()
	defer func() { _ = held.Close() }()
	send := func(commands []*command) error { return exchange(ctx, held, commands) }

	server, persistence, scripts := newCommand(infoServer), newCommand(infoPersistence), n.scriptCommands()
	execErr := send(append([]*command{server, persistence}, scripts...))
	l.roundTrip = n.now() - sent
	err := l.identity.read(server, persistence, execErr)
	if err != nil {
		return g.explain(err)
	}
	l.scripting, err = n.scriptingOf(scripts, execErr, send)
	return err
}

// exchange sends commands as one pipeline and waits for all replies.
func exchange(ctx context.Context, client Client, commands []*command) (err error) {
	defer rescue("the client", &err)
	pipe := client.Pipeline()
	cmds := make([]redis.Cmder, len(commands))
	for i, c := range commands {
		cmds[i] = c
	}
	_ = pipe.BatchProcess(ctx, cmds...) // only queues
	_, err = pipe.Exec(ctx)
	return err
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
