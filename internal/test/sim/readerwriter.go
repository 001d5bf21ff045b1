package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

const (
	orderKey        = "ledger"
	writesPerWriter = 3
)

// readerWriterOrder is the state of an episode in which writers wait among readers that overlap all the time.
type readerWriterOrder struct {
	*episode
	work     time.Duration // the longest time that a function takes
	writers  int
	unmarked bool // the gate loses the marker whenever a writer waits

	mu       sync.Mutex
	visits   []visit         // in the order of the grants
	stirred  time.Time       // when a writer last arrived or finished
	admitted map[string]bool // by token: the gate has stored it
}

// visit is the turn of a reader or a writer.
type visit struct {
	turn
	reads   bool
	token   string
	ends    time.Time // when its function returns
	stirred time.Time // readerWriterOrder.stirred at the grant
}

// mingle gives a quiet plan the lockers of a small crowd, and no permits.
func (p *plan) mingle(rng *rand.Rand) {
	p.lockers, p.permits = 4+rng.IntN(2), 1
	p.spread(rng)
}

// readerWriterOrder runs two readers in each locker, by Do or TryDo, until each writer has had its turns.
func (e *episode) readerWriterOrder() {
	e.connect()
	r := &readerWriterOrder{
		episode: e, writers: 1 + e.rng.IntN(2), unmarked: chance(e.rng, 0.5), admitted: make(map[string]bool),
	}
	// The shortest function outlasts a wake-up and the attempt that follows, so those woken together overlap.
	r.work = 6*e.batch() + between(e.rng, 50*time.Millisecond, time.Second)
	e.log.add("episode", "%d writers work for up to %v; the gate loses the marker: %v", r.writers, r.work, r.unmarked)
	r.watchGate()
	for i := range 2 * len(e.lockers) {
		waits := chance(e.rng, 0.5)
		e.extras.Go(func() { r.read(i, e.lockers[i/2], waits) })
		time.Sleep(upTo(e.rng, r.work/4))
	}
	var writing sync.WaitGroup
	for _, i := range e.rng.Perm(len(e.lockers))[:r.writers] {
		writing.Go(func() { r.write(e.lockers[i]) })
	}
	writing.Wait()
	e.dismiss()
	e.breathe()
	r.judge()
	for _, n := range e.nodes {
		e.check.expect(n.value(orderKey) == "", KeysEnd, "%s still has %q", n.name, orderKey)
		e.checkMarker(n, orderKey)
	}
}

// read asks for the key again and again. A reader that does not wait pauses briefly after a refusal.
func (r *readerWriterOrder) read(caller int, l *locker, waits bool) {
	rng := stream(r.plan.seed, fmt.Sprintf("reader %d", caller))
	for n := 0; !r.over.Load(); n++ {
		w := r.calls.newWork(l, fmt.Sprintf("%s-read%d.%d", l.name(), caller, n), 1, orderKey)
		w.op.reads = true
		if waits {
			r.await(w, rng)
			continue
		}
		if w.do(context.Background(), l.current.TryDo, r.ttl, r.function(w.op, rng)); w.runs == 0 {
			time.Sleep(upTo(rng, r.work/4))
		}
	}
}

func (r *readerWriterOrder) write(l *locker) {
	rng := stream(r.plan.seed, "writer "+l.owner())
	for n := range writesPerWriter {
		time.Sleep(upTo(rng, 2*r.work))
		if after := r.joining() + upTo(rng, r.work/4); r.unmarked {
			r.extras.Go(func() {
				time.Sleep(after)
				r.unmark()
			})
		}
		r.await(r.calls.newWork(l, fmt.Sprintf("%s-write%d", l.name(), n), 1, orderKey), rng)
	}
}

// unmark deletes the marker on the node that has the waiting list. A writer then gets that node, and is refused by
// the others.
func (r *readerWriterOrder) unmark() {
	for _, n := range r.nodes {
		if len(n.waitingLists()) > 0 && n.value(orderKey) == words.Readers {
			r.log.add("episode", "%s loses the marker", n.name)
			r.lose(n.id, orderKey)
		}
	}
}

// await calls Do, which must get the key in time.
func (r *readerWriterOrder) await(w *work, rng *rand.Rand) {
	w.do(context.Background(), w.current.Do, r.ttl, r.function(w.op, rng), redlock.Wait(r.longest()))
	r.check.expect(w.runs > 0, NobodyStarves, "%s has waited for %v in vain", w.op.name, r.longest())
}

// longest is how long a caller may wait at worst: for every write, and for the readers before and after each.
func (r *readerWriterOrder) longest() time.Duration {
	return r.joining() + time.Duration(2*r.writers*writesPerWriter+1)*(r.work+r.handOver())
}

// function returns the work of a call that begins now.
func (r *readerWriterOrder) function(o *operation, rng *rand.Rand) func(context.Context) error {
	arrived, work := time.Now(), r.work/2+upTo(rng, r.work/2)
	r.stir(o)
	return func(context.Context) error {
		t := turn{o.name, arrived, time.Now()}
		r.takes(visit{turn: t, reads: o.reads, token: o.lock.Token(), ends: t.granted.Add(work)})
		time.Sleep(work)
		r.stir(o)
		return nil
	}
}

// stir notes the time if o is a writer.
func (r *readerWriterOrder) stir(o *operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !o.reads {
		r.stirred = time.Now()
	}
}

func (r *readerWriterOrder) takes(v visit) {
	r.mu.Lock()
	defer r.mu.Unlock()
	v.stirred = r.stirred
	r.visits = append(r.visits, v)
}

// watchGate notes from now on which tokens a gate stores.
func (r *readerWriterOrder) watchGate() {
	r.observe(func(x execution) {
		r.mu.Lock()
		defer r.mu.Unlock()
		if x.list != "" && x.after[0] == x.tokens[0] {
			r.admitted[x.tokens[0]] = true
		}
	})
}

// judge checks each visit against those before it.
func (r *readerWriterOrder) judge() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, v := range r.visits {
		r.checkOrder(v, r.visits[:i])
		r.checkDelay(v, r.visits[:i])
	}
}

// checkOrder checks that no reader has overtaken a listed writer, and no writer a listed reader. There are two
// exceptions, both of which take a coincidence within one round trip:
//
//   - A writer may win the other nodes without the gate during a hand-over: in its first attempt, as Acquire
//     documents, or after a probe while the next reader has only reached the gate.
//   - A writer is off the list while it answers a probe. If another writer releases the key or undoes its first
//     attempt just then, that wakes the readers behind. So a writer counts as listed anew after both.
func (r *readerWriterOrder) checkOrder(v visit, earlier []visit) {
	for _, other := range earlier {
		if v.reads == other.reads || !other.reads && !r.admitted[other.token] {
			continue
		}
		since := v.arrived
		if !v.reads && other.stirred.After(since) {
			since = other.stirred
		}
		r.check.expect(other.arrived.Sub(since) <= r.joining(), NobodyStarves,
			"%s was overtaken by %s, which came %v later", v.name, other.name, other.arrived.Sub(v.arrived))
	}
}

// checkDelay checks that v has got the key within one hand-over after the last function that excludes it. So the
// readers that are next in line get the key together.
func (r *readerWriterOrder) checkDelay(v visit, earlier []visit) {
	due := v.arrived.Add(r.joining())
	for _, other := range earlier {
		if (!v.reads || !other.reads) && other.ends.After(due) {
			due = other.ends
		}
	}
	delay := v.granted.Sub(due)
	r.check.expect(delay <= r.handOver(), KeyIsTaken, "%s got the key %v after its turn had come", v.name, delay)
}
