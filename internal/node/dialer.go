package node

import (
	"context"

	"github.com/redlock-go/redlock/internal/address"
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

	open  int    // dials whose result has not been taken
	busy  bool   // the latest dial is under way
	began moment // of the latest dial
}

// dialed is the result of a dial.
type dialed struct {
	conn  *conn
	err   error
	ctx   context.Context
	began moment
}

func newDialer(n *Node) dialer {
	ctx, cancel := context.WithCancel(context.Background())
	return dialer{node: n, results: make(chan dialed, maxDials), ctx: ctx, cancel: cancel}
}

// full reports whether the next dial must wait until an earlier one, or a pipeline, has come back.
func (d *dialer) full() bool {
	return d.open >= maxDials || d.node.client != nil && d.node.client.full()
}

// start begins a dial. It wakes the worker when there is a result.
func (d *dialer) start(now moment) {
	n, r, limit := d.node, dialed{ctx: d.ctx, began: now}, address.ConnectLimit
	if d.open == 0 {
		limit = max(limit, 2*contactTimeouts*n.Timeout)
	}
	d.open++
	d.busy, d.began = true, now
	var reached string
	if n.tracker != nil {
		reached = n.tracker.reached
	}
	go func() {
		switch {
		case n.settings == nil:
			r.conn, r.err = n.client.connect(r.ctx)
		case reached != "":
			r.conn, r.err = n.connectLikeClient(r.ctx, reached)
		default:
			r.conn, r.err = n.connect(r.ctx, limit)
		}
		d.results <- r
		n.rouse()
	}()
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

// take waits for a result. It discards that of a cancelled dial, which may have met a former server.
func (d *dialer) take() (r dialed, wanted bool) {
	r = <-d.results
	d.open--
	if wanted = r.ctx.Err() == nil; !wanted && r.err == nil {
		r.conn.hangUp()
	}
	return r, wanted
}

// stop cancels all dials, and waits for them.
func (d *dialer) stop() {
	d.cancel()
	for d.open > 0 {
		d.take()
	}
}
