package topology

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/seam"
	"github.com/redlock-go/redlock/internal/test/fakesocket"
	"github.com/redlock-go/redlock/internal/transport/address"
)

const loneUser = "lone"

// allowLoans gives the Lockers sockets that they can lend, and lets them do so after each call. Most runs have TLS. A look into
// it takes a while, so that some recalls come during one.
func (r *run) allowLoans(d dice) {
	hasTLS, look := !d.chance(3), d.within(time.Millisecond)
	r.log("seed", "TLS: %t; a look takes %v", hasTLS, look)
	r.options, r.users = append(r.options, seam.WithEagerLoans.(redlock.Option)), append(r.users, loneUser)
	address.Connect = func(ctx context.Context, network, addr string) (net.Conn, error) { // the site restores it
		conn, err := r.site.Dial(ctx, network, addr)
		switch {
		case err != nil:
			return nil, err
		case !hasTLS:
			return fakesocket.New(conn), nil
		}
		tunnel := fakesocket.NewTunnel(conn)
		tunnel.Socket.OnTimeout.Store(new(func() { time.Sleep(look) }))
		return tunnel.Client, nil
	}
}

// startLoneCaller starts a process that takes one lock after the other, for some seconds after steps of events.
func (r *run) startLoneCaller(ctx context.Context, d dice, acting *sync.WaitGroup) {
	p := r.open(d, loneUser)
	acting.Go(func() {
		defer p.close()
		for ctx.Err() == nil {
			r.awaitStep(ctx, 10*time.Second)
			for end := time.Now().Add(d.within(4 * time.Second)); time.Now().Before(end) && clock.Sleep(ctx, d.within(8*time.Millisecond)); {
				if k, err := p.TryAcquire(ctx, pick(d, r.keys...), r.ttl); err == nil {
					h := r.check.grant(p, k, r.ttl)
					time.Sleep(d.within(4 * time.Millisecond))
					r.check.end(h)
					r.check.finish(h, k.Release(context.Background()))
				}
			}
			clock.Sleep(ctx, d.within(10*time.Second))
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		r.report.Carried(seam.LayersOf(p.Locker).Nodes.Node(0).Stats().Carried)
	})
}
