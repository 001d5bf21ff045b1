package node

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/transport/address"
	"github.com/redlock-go/redlock/internal/transport/internal/handshake"
	"github.com/redlock-go/redlock/internal/transport/internal/opaque"
)

// maxDials bounds the open dials if the application ignores their ctx. Others end before there are so many.
const maxDials = int(address.ConnectLimit/watchedProbe) + 8

// dialer makes connections for the worker. Each dial has a goroutine and plenty of time, because a name
// server or a provider may be slow. A dial may also hang although the server is back, so further ones
// begin beside it. The first success cancels them all.
type dialer struct {
	node    *Node
	results chan dialed
	ctx     context.Context // of the dials since the last success
	cancel  context.CancelFunc

	open   int          // dials whose result has not been taken
	busy   bool         // the latest dial is under way, and began after the latest loss
	began  pulse.Moment // of the latest dial
	losses int          // see noteLoss

	// connects belongs to the latest dial, and is never nil.
	connects *connects
}

// connects is what is known of the TCP connects of one dial. If the application's dialer does not pass its ctx on to package
// net, only hasSucceeded is ever set.
type connects struct {
	hasSucceeded atomic.Bool  // the server's kernel has answered
	lookUps      atomic.Int32 // that are under way; their connects lead to the name server
	unanswered   atomic.Int32
	began        atomic.Pointer[clock.Instant] // of the latest one; it is set before unanswered grows
}

type dialed struct {
	conn   *conn
	err    error
	ctx    context.Context
	began  pulse.Moment
	losses int // of the dialer, when the dial began
}

func newDialer(n *Node) dialer {
	ctx, cancel := context.WithCancel(context.Background())
	return dialer{node: n, results: make(chan dialed, maxDials), ctx: ctx, cancel: cancel, connects: new(connects)}
}

// full reports whether the next dial must wait until an earlier one, or a pipeline, has come back.
func (d *dialer) full() bool {
	return d.open >= maxDials || d.node.client != nil && d.clientIsFull()
}

// clientIsFull reports whether too many pipelines are stuck in the client. The pipelines of suspects are not counted,
// because they have their own limit, [maxAllHeldUp].
func (d *dialer) clientIsFull() bool {
	n := d.node
	_, inLanes := n.suspects.count(n.Clock)
	busy := n.client.Busy() - inLanes
	if busy >= maxDials {
		return true
	}
	return busy >= opaque.MaxStuck && !n.isWatched()
}

// slack returns how much later a watched node dials again because this process is busy. While a dial is open, the worker does
// not yield, so replies may be waiting unread.
func (d *dialer) slack() time.Duration {
	if d.open == 0 {
		return 0
	}
	return d.node.Pulse.Delay()
}

// start begins a dial. It wakes the worker when there is a result. isOverdue says that the present connection has been
// silent for a node timeout in real time, and for the time that its reply would wait for a processor.
func (d *dialer) start(now pulse.Moment, isOverdue bool) {
	n, r, limit := d.node, dialed{ctx: d.ctx, began: now, losses: d.losses}, address.ConnectLimit
	if d.open == 0 {
		limit = max(limit, 2*ContactTimeouts*n.Timeout)
	}
	d.open++
	d.busy, d.began = true, now
	if n.Router != nil {
		n.Router.Dials()
	}
	var reached string
	if n.tracker != nil {
		reached = n.tracker.reached
	}
	traced := d.traceConnects()
	go func() {
		switch {
		case n.settings == nil:
			r.conn, r.err = n.connectThroughClient(r.ctx, isOverdue)
		case reached != "":
			r.conn, r.err = n.connectLikeClient(traced, reached)
		default:
			r.conn, r.err = n.connect(traced, limit)
		}
		d.results <- r
		n.rouse()
	}()
}

// traceConnects returns the ctx for a new dial, whose TCP connects d.connects counts from now on.
func (d *dialer) traceConnects() context.Context {
	n, c := d.node, new(connects)
	d.connects = c
	return httptrace.WithClientTrace(d.ctx, &httptrace.ClientTrace{
		DNSStart: func(httptrace.DNSStartInfo) { c.lookUps.Add(1) },
		DNSDone:  func(httptrace.DNSDoneInfo) { c.lookUps.Add(-1) },
		GotConn:  func(httptrace.GotConnInfo) { c.hasSucceeded.Store(true) },
		ConnectStart: func(string, string) {
			c.began.Store(new(n.Clock()))
			c.unanswered.Add(1)
			n.rouse()
		},
		ConnectDone: func(network, _ string, err error) {
			c.unanswered.Add(-1)
			if err == nil && c.lookUps.Load() == 0 && network != "udp" {
				c.hasSucceeded.Store(true)
			}
		},
	})
}

// hasConnectedSince reports whether the latest dial began after then, and has got a TCP connection.
func (d *dialer) hasConnectedSince(then clock.Instant) bool {
	return d.began.Clock.Since(then) >= 0 && d.connects.hasSucceeded.Load()
}

// untilLost returns the time until the SYN of the latest dial counts as lost, or never if it has none open. The kernel repeats
// it only after a second, which would turn a hiccup into an outage, so the worker dials again early in a fault. A server that
// stalls answers a SYN until its backlog is full, so it gets no further connections.
func (d *dialer) untilLost(now clock.Instant) time.Duration {
	if !d.busy || d.connects.unanswered.Load() == 0 {
		return never
	}
	return d.node.Pulse.Allow(max(watchedProbe, 2*d.node.RoundTrip())) - now.Since(*d.connects.began.Load())
}

// noteLoss follows the end of a connection. What has ended it may have hit the open dials too, so the next dial does
// not wait for them, and only their success counts.
func (d *dialer) noteLoss() {
	d.losses++
	d.busy = false
}

// result returns the next result that still matters, if there is one.
func (d *dialer) result() (r dialed, ok bool) {
	for !ok && len(d.results) > 0 {
		r, ok = d.take()
	}
	if ok && r.err == nil {
		d.cancel()
		d.ctx, d.cancel = context.WithCancel(context.Background())
	}
	if ok && (r.err == nil || r.began == d.began) {
		d.busy = false
	}
	return r, ok
}

// take waits for a result. It discards that of a cancelled dial, which may have met a former server, and the failure
// of a dial from before the latest loss.
func (d *dialer) take() (r dialed, wanted bool) {
	r = <-d.results
	d.open--
	cancelled := r.ctx.Err() != nil
	if r.err != nil {
		return r, !cancelled && r.losses == d.losses
	}
	if cancelled {
		r.conn.hangUp()
	}
	return r, !cancelled
}

// stop cancels all dials, and waits for them.
func (d *dialer) stop() {
	d.cancel()
	for d.open > 0 {
		d.take()
	}
}

// Dial makes a connection like the node's own, which the caller must hang up. The node must not come from Over.
func (n *Node) Dial(ctx context.Context, limit time.Duration) (*handshake.Socket, error) {
	d := handshake.Dialer{Greeter: n.greeter(), Borrowed: n.tracker != nil, Rotated: n.rouse, Providing: &n.providing}
	return d.Dial(ctx, limit)
}

// connect makes a connection of the node's own, which is good for every call.
func (n *Node) connect(ctx context.Context, limit time.Duration) (*conn, error) {
	socket, err := n.Dial(ctx, limit)
	if err != nil {
		return nil, err
	}
	c := newConn(n, socket.Greeting, &socket.Login)
	c.socket = socket
	return c, nil
}
