package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock"
)

// maxStall is how long a socket outlasts its timeout.
const maxStall = 4 * time.Second

var errNoSuchHost = errors.New("no such host")

// nameServer is the state of the server that each dial asks first. Open connections do not need it.
type nameServer int32

const (
	namesWork nameServer = iota
	namesFail
	namesAreLost // a look-up gets no answer, even after the server is back
)

func (w *wire) lookUp(ctx context.Context) error {
	switch nameServer(w.names.Load()) {
	case namesFail:
		return errNoSuchHost
	case namesAreLost:
		<-ctx.Done()
		return ctx.Err()
	}
	return nil
}

// withoutNames calls f while no dial can succeed.
func (e *episode) withoutNames(f func()) {
	set := func(state nameServer) {
		e.log.add("episode", "the name server works: %v", state == namesWork)
		for _, wires := range e.wires {
			for _, w := range wires {
				w.names.Store(int32(state))
			}
		}
	}
	set(choose(e.rng, namesFail, namesAreLost))
	defer set(namesWork)
	f()
}

// ownSockets shows the clients' connections to the lockers, because only a socket outlasts its timeout. A renewal may miss
// a whole stall with this TTL.
func (p *plan) ownSockets(rng *rand.Rand) {
	p.hidden, p.lazy, p.ttl = false, 0, between(rng, 4*maxStall, 8*maxStall)
}

// stall stops all nodes for longer than a node timeout, and for less than maxStall. It calls during meanwhile.
func (e *episode) stall(during func()) {
	lasts := between(e.rng, 2*e.plan.timeout(), maxStall)
	end := time.Now().Add(lasts)
	e.log.add("episode", "all nodes hang for %v", lasts)
	for _, n := range e.nodes {
		n.hang()
	}
	during()
	time.Sleep(time.Until(end))
	for _, n := range e.nodes {
		n.resume(e.rng)
	}
}

// noNameServer stalls all nodes while no dial can succeed. The holder must keep its lock, and the key of an acquire that
// has failed in the stall must be free afterwards.
func (e *episode) noNameServer() {
	o := e.hold("renewed", e.ttl, redlock.AutoRenew())
	if o == nil {
		return
	}
	e.cycle(e.bystander)
	e.withoutNames(func() {
		time.Sleep(upTo(e.rng, e.ttl))
		e.stall(func() { e.try(e.bystander, []string{"free"}, e.ttl) })
		e.breathe()
		e.take(e.bystander, []string{"free"}, e.ttl)
		e.cycle(e.holder)
		time.Sleep(e.ttl)
		e.check.lives(o)
		e.backed(o, e.holder)
	})
}

// hiddenRestart restarts all nodes at the end of a stall, behind proxies that keep the clients' connections. A rival asks
// for the holder's key as soon as its sockets answer again. A Locker checks a single late answer anyway, so there are
// often two stalls in a row.
func (e *episode) hiddenRestart() {
	o := e.hold("plain", 2*e.ttl)
	if o == nil {
		return
	}
	e.cycle(e.rival)
	e.breathe()
	e.withoutNames(func() {
		ask := func() { e.try(e.rival, []string{"free"}, e.ttl) }
		if chance(e.rng, 0.7) {
			e.stall(ask)
			ask = func() {}
		}
		e.stall(ask)
		e.log.add("episode", "all nodes have restarted without their data, and their connections stay")
		for _, n := range e.nodes {
			n.crashBehindProxy()
			e.restart(n.id, false)
		}
		time.Sleep(2 * e.way)
		e.try(e.rival, o.asked, e.ttl)
	})
	e.contend(e.rival, []*operation{o}, 100*time.Millisecond)
	time.Sleep(2 * grace)
	e.backed(o, e.holder)
}
