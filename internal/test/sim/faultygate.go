package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

const faultyGateKey = "schema"

// These limits are those of redlock.Shared.
const (
	lostWakeUp = 4 * time.Second         // how late a waiter may notice a free key
	frozenTurn = 2300 * time.Millisecond // how long a writer that is gone may keep readers out
)

// faultyGate is the state of an episode in which readers wait for a writer while one node is at fault, mostly the gate.
type faultyGate struct {
	*episode
	weather *weather
	gate    int
	queued  bool // the writer gets the key by waiting, so it is in the list at the gate until its release

	reading sync.WaitGroup
	waiting sync.WaitGroup
	finish  chan struct{} // ends the functions of the readers

	mu      sync.Mutex
	granted map[*locker][]time.Time // in order
}

// faultyGate gives a quiet plan the lockers of a small crowd, and a TTL so long that a restarted node has no
// vote until the episode ends.
func (p *plan) faultyGate(rng *rand.Rand) {
	p.mingle(rng)
	p.ttl = between(rng, 30*time.Second, time.Minute)
}

// faultyGate passes the key from a writer to the readers, and on to another writer. The fault begins before the first
// writer has the key, or while the readers wait.
func (e *episode) faultyGate() {
	e.connect()
	r := &faultyGate{
		episode: e, weather: &weather{world: e.world, rng: e.rng}, gate: e.gateOf(faultyGateKey), queued: chance(e.rng, 0.5),
		finish: make(chan struct{}), granted: make(map[*locker][]time.Time),
	}
	defer r.weather.clearUp()
	early := chance(e.rng, 0.3)
	if early {
		r.bringFault()
		r.tryReaders()
	}
	writer := r.firstWriter()
	if writer == nil {
		return
	}
	r.gatherReaders()
	if !early {
		r.bringFault()
	}
	time.Sleep(between(e.rng, time.Millisecond, 2*lostWakeUp))
	e.calls.release(writer)
	r.judge(time.Now())
	if r.queued { // a gate that has missed the release begins the writer's last turn only when a reader asks
		r.tryReader(e.rival)
		time.Sleep(frozenTurn)
	}
	r.tryReaders()
	if writer = r.writeAfter(e.rival, func() { close(r.finish); r.reading.Wait() }); writer != nil {
		e.calls.release(writer)
	}
}

// gateOf finds the gate of a free key, which is the only node where a reader names the waiting list.
func (e *episode) gateOf(key string) int {
	gates := make(chan int, 1)
	e.observe(func(x execution) {
		if x.list != "" && len(gates) == 0 {
			gates <- x.node.id
		}
	})
	defer e.observe(func(execution) {})
	if o := e.takeShared(e.holder, key, e.ttl); o != nil {
		e.calls.release(o)
	}
	e.breathe()
	return <-gates
}

func (r *faultyGate) bringFault() {
	w, node := r.weather, r.gate
	if chance(r.rng, 0.15) {
		node = r.rng.IntN(r.plan.nodes)
	}
	switch r.rng.IntN(6) {
	case 0:
		w.bring(w.litter(node, faultyGateKey), forever)
	case 1:
		w.bring(w.cutOff(fmt.Sprintf("the writer from node %d", node), r.holder.id, node, true, true), forever)
	case 2:
		w.bring(w.crash(node, false, chance(r.rng, 0.3)), upTo(r.rng, time.Second))
	case 3:
		w.bring(choose(r.rng, w.fill(node), w.load(node)), forever)
	default:
		w.bring(w.drawFor(node), forever)
	}
	time.Sleep(upTo(r.rng, 2*time.Second))
}

// firstWriter returns nil after a violation.
func (r *faultyGate) firstWriter() *operation {
	if !r.queued {
		return r.writeAfter(r.holder, func() {})
	}
	reader := r.takeShared(r.bystander, faultyGateKey, r.ttl)
	if reader == nil {
		return nil
	}
	return r.writeAfter(r.holder, func() { r.calls.release(reader) })
}

// writeAfter makes a locker wait for the key, which is free after vacate. It returns nil after a violation.
func (r *faultyGate) writeAfter(l *locker, vacate func()) *operation {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	grant := r.await(ctx, l, faultyGateKey, false)
	time.Sleep(r.joining())
	vacate()
	defer time.AfterFunc(r.limit(), cancel).Stop()
	o := <-grant
	r.check.expect(o != nil, KeyIsTaken, "the writer of client %d has no key %v after the readers", l.id, r.limit())
	r.breathe()
	return o
}

// gatherReaders returns when the readers of some lockers are in the list.
func (r *faultyGate) gatherReaders() {
	for _, i := range r.rng.Perm(len(r.lockers))[:1+r.rng.IntN(3)] {
		for range 2 + r.rng.IntN(16) {
			r.waiting.Add(1)
			w := r.newReader(r.lockers[i], faultyGateKey)
			r.reading.Go(func() { r.read(w) })
			time.Sleep(upTo(r.rng, r.way))
		}
	}
	time.Sleep(r.joining())
}

func (r *faultyGate) read(w *work) {
	w.do(context.Background(), w.current.Do, r.ttl, func(context.Context) error {
		r.mu.Lock()
		r.granted[w.locker] = append(r.granted[w.locker], time.Now())
		r.mu.Unlock()
		r.waiting.Done()
		<-r.finish
		r.check.lives(w.op)
		return nil
	}, redlock.Wait(r.ttl))
	if w.runs == 0 {
		r.check.expect(false, ReadersGetIn, "%s has waited in vain", w.op.name)
		r.waiting.Done()
	}
}

// limit is how long a waiter may take to get a free key: it polls, gives up a silent gate, and enters another.
func (r *faultyGate) limit() time.Duration {
	return stretched(lostWakeUp, -maxLag) + r.detour()
}

// detour is how long a waiter that asks may take to get a free key.
func (r *faultyGate) detour() time.Duration { return 2*r.plan.timeout() + r.joining() + r.handOver() }

// judge waits for the readers, and checks when they have got the key. Each locker may notice it at another time.
func (r *faultyGate) judge(released time.Time) {
	r.waiting.Wait()
	limit := r.limit()
	if r.queued {
		limit += frozenTurn
	}
	for _, l := range r.lockers {
		times := r.granted[l]
		if len(times) == 0 {
			continue
		}
		first, last := slices.MinFunc(times, time.Time.Compare), slices.MaxFunc(times, time.Time.Compare)
		r.check.expect(first.Sub(released) <= limit, ReadersGetIn,
			"the first reader of client %d got the key %v after its release", l.id, first.Sub(released))
		r.check.expect(last.Sub(first) <= r.detour(), ReadersGoTogether,
			"the %d readers of client %d got the key over %v", len(times), l.id, last.Sub(first))
	}
	r.breathe()
}

// tryReaders checks that no locker is refused a key that is free or open to readers.
func (r *faultyGate) tryReaders() {
	for _, l := range r.lockers {
		r.check.expect(r.tryReader(l), ReadersGetIn, "client %d was refused a key that no writer wants", l.id)
	}
	r.breathe()
}

func (r *faultyGate) tryReader(l *locker) (ran bool) {
	w := r.newReader(l, faultyGateKey)
	w.do(context.Background(), l.current.TryDo, r.ttl, idle)
	return w.runs > 0
}
