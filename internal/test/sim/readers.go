package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	words "github.com/redlock-go/redlock/internal/wire"
)

// read adds readers to a third of the runs without permits.
func (p *plan) read(rng *rand.Rand) {
	if p.permits == 1 && chance(rng, 1.0/3) {
		p.readers = choose(rng, 0.3, 0.6, 0.8)
	}
}

// drawReader draws whether a caller asks as a reader.
func (p plan) drawReader(rng *rand.Rand) bool { return p.readers > 0 && chance(rng, p.readers) }

// holders returns the token under a key. If that is the marker, it returns the readers that have not expired.
// n.mu is held.
func (n *node) holders(key string) []string {
	value, err := n.data.Get(key)
	if err != nil {
		return nil
	}
	if value != words.Readers {
		return []string{value}
	}
	readers, _ := n.data.ZMembers(words.ReadersName(key))
	return slices.DeleteFunc(readers, func(token string) bool { return n.readerLife(key, token) <= 0 })
}

// readerLife returns how long the set of a key's readers keeps a token, by the node's clock. n.mu is held.
func (n *node) readerLife(key, token string) time.Duration {
	expiry, _ := n.data.ZScore(words.ReadersName(key), token)
	return max(0, time.UnixMilli(int64(expiry)).Sub(n.clock.now()))
}

// checkMarker checks that the marker and the set of a key expire with its last reader, whose expiry is rounded
// to a millisecond. Only an operator can leave a set without its marker.
func (w *world) checkMarker(n *node, key string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.data.SetTime(n.clock.now())
	set, last := words.ReadersName(key), time.Duration(0)
	readers, _ := n.data.ZMembers(set)
	for _, token := range readers {
		last = max(last, n.readerLife(key, token))
	}
	value, _ := n.data.Get(key)
	var names []string
	if value == words.Readers {
		names = append(names, key)
	}
	if len(readers) > 0 {
		names = append(names, set)
		w.check.expect(value == words.Readers || w.plan.careless, KeysEnd, "%s has %q without a marker", n.name, set)
	}
	for _, name := range names {
		left := n.data.TTL(name)
		w.check.expect(left > 0 && left <= last+time.Millisecond, KeysEnd,
			"%s keeps %q for %v, but its last reader for %v", n.name, name, left, last)
	}
}

// ousts checks that a command has not removed a reader that still holds its lock. c.mu is held.
func (c *checker) ousts(e execution) {
	for _, token := range e.ousted {
		if o := c.operations[owner(token)]; o != nil && o.granted(token) && !o.isOver() {
			c.violate(HeldIsKept, "%s was told by client %d to remove the reader %s, which still holds its lock",
				e.node.name, e.client, o.name)
		}
	}
}

// tryShared is try for a reader.
func (e *episode) tryShared(l *locker, key string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	return e.calls.tryShared(l, fmt.Sprintf("%s%d", key, e.asked.Add(1)), key, ttl, options...)
}

// takeShared is take for a reader.
func (e *episode) takeShared(l *locker, key string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	o := e.tryShared(l, key, ttl, options...)
	e.check.expect(o != nil, FreeIsGranted, "client %d was refused %q as a reader", l.id, key)
	time.Sleep(4*e.way + upTo(e.rng, e.way)) // for the other nodes to answer too
	return o
}

// newReader returns a reader's call of Do or TryDo.
func (e *episode) newReader(l *locker, key string) *work {
	w := e.calls.newWork(l, fmt.Sprintf("%s-read%d", l.name(), e.asked.Add(1)), 1, key)
	w.op.reads = true
	return w
}

// idle is a function that has nothing to do.
func idle(context.Context) error { return nil }

// await makes a reader or a writer wait for a key until ctx ends. The result delivers its lock, or nil.
func (e *episode) await(ctx context.Context, l *locker, key string, reads bool) <-chan *operation {
	o := e.check.asks(l, fmt.Sprintf("%s-wait%d", l.name(), e.asked.Add(1)), 1, key)
	o.reads = reads
	grant := make(chan *operation, 1)
	e.log.add(o.name, "waits for %s", key)
	e.extras.Go(func() {
		defer close(grant)
		lock, err := l.current.Acquire(ctx, key, e.ttl, o.with(redlock.Wait(0), redlock.AutoRenew(), redlock.Owner(o.name))...)
		e.check.gets(o, lock)
		e.log.add(o.name, "has waited for %s: %v", key, err)
		if err == nil {
			grant <- o
		}
	})
	return grant
}

// hold takes a key for the holder, which is a reader in runs that have readers.
func (e *episode) hold(key string, ttl time.Duration, options ...redlock.AcquireOption) *operation {
	if e.plan.readers > 0 {
		return e.takeShared(e.holder, key, ttl, options...)
	}
	return e.take(e.holder, []string{key}, ttl, options...)
}

// forcedRelease ends two readers from outside: one by its token, and the other by deleting the key, which leaves
// the set behind. After a writer has had the key, that reader must not renew, even if new readers have joined.
func (e *episode) forcedRelease() {
	const key = "report"
	first, second := e.takeShared(e.holder, key, 2*e.ttl), e.takeShared(e.bystander, key, e.ttl)
	if first == nil || second == nil {
		return
	}
	e.backed(first, e.holder)
	e.releaseByToken(e.newcomer, second)
	e.backed(first, e.holder)
	e.log.add("episode", "an operator deletes %s on every node", key)
	for _, n := range e.nodes {
		e.lose(n.id, key)
	}
	if writer := e.take(e.rival, []string{key}, e.ttl); writer != nil {
		e.calls.release(writer)
	}
	e.breathe()
	if chance(e.rng, 0.5) {
		e.takeShared(e.newcomer, key, e.ttl)
	}
	e.check.expect(!e.renew(first, e.ttl), LossIsTold, "%s has renewed %q after a writer had it", first.name, key)
}

// nestedReader lets a writer wait for a reader, and another reader for that writer. Then the function of the first
// reader reads too, through any locker.
func (e *episode) nestedReader() {
	const key = "menu"
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	e.connect()
	outer := e.newReader(e.holder, key)
	inner := e.newReader(choose(e.rng, e.holder, e.holder, e.rival, e.bystander), key)
	var grant <-chan *operation
	outer.do(ctx, outer.current.Do, e.ttl, func(inside context.Context) error {
		grant = e.await(ctx, e.rival, key, false)
		time.Sleep(e.joining())
		e.await(ctx, inner.locker, key, true)
		time.Sleep(e.joining() + upTo(e.rng, time.Second))
		inner.do(inside, choose[runner](e.rng, inner.current.Do, inner.current.TryDo), e.ttl, idle)
		return nil
	})
	e.check.expect(inner.runs > 0, NestedGetsIn, "%s was refused inside %s", inner.op.name, outer.op.name)
	if outer.runs > 0 {
		defer time.AfterFunc(e.handOver(), cancel).Stop()
		e.check.expect(<-grant != nil, KeyIsTaken, "the writer has no key after the readers")
	}
}

// releaseByToken makes another locker resume a reader with KeepToken, and release it.
func (e *episode) releaseByToken(l *locker, o *operation) {
	ctx, begin := context.Background(), time.Now()
	lock, err := l.current.Resume(ctx, o.asked[0], o.lock.Token(), e.ttl, redlock.KeepToken())
	e.check.expect(err == nil, LocksLive, "client %d cannot resume %s: %v", l.id, o.name, err)
	if err != nil {
		return
	}
	e.check.renews(o, begin)
	e.breathe()
	e.check.releases(o)
	e.calls.discard(o.name, lock)
	e.breathe()
	e.gone(o)
}
