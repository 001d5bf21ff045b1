package sim

import (
	"time"

	"github.com/redlock-go/redlock"
)

// handOn makes another locker resume the lock. The former handle is then released. Nobody has
// renewed the lock before: the other locker could not know of a late renewal with another TTL. If
// the call fails, the actor keeps its handle and goes on.
func (a *actor) handOn(o *operation, ttl time.Duration) (done bool) {
	heir := a.lockers[a.rng.IntN(a.plan.lockers)]
	heir.mu.Lock()
	l, name := heir.current, heir.name()
	heir.mu.Unlock()
	a.pause(ttl / 3)
	ttl = choose(a.rng, ttl, ttl, ttl/2)
	timeout := a.roundTimeout(ttl)
	ctx, cancel, ends := a.context(2 * timeout)
	defer cancel()
	options := o.with()
	if o.renewed = chance(a.rng, 0.3); o.renewed {
		options = append(options, redlock.AutoRenew())
	}
	a.log.add(o.name, "is handed on to %s, ttl %v, ctx ends after %v", name, ttl, ends)
	a.check.offers(o)
	begin, former, before := time.Now(), o.lock, o.lock.Validity()
	var lock *redlock.Lock
	var err error
	a.calls.bounded(o.name, "resume", min(a.attempt(timeout, timeout), ends), func() {
		lock, err = l.Resume(ctx, o.asked[0], o.lock.Token(), ttl, options...)
	})
	if err != nil {
		a.log.add(o.name, "is not resumed, valid for %v: %v", before, err)
		o.renewed = false
		return false
	}
	a.check.resumes(o, lock, begin)
	a.log.add(o.name, "goes on in %s for %v, on %d nodes, fence %d", name, lock.Validity(), lock.Nodes(), lock.Fence())
	a.watch(o.name, lock)
	a.pause(timeout / 10)
	if o.renewed {
		former.Detach() // as a service does whose worker was quicker
	}
	a.calls.discard(o.name, former)
	if heir != a.locker && chance(a.rng, 0.3) { // as in a restart of the process
		a.pause(ttl / 10)
		a.closeLocker(o.name, time.Duration(1+a.rng.Int64N(int64(ttl/4))))
	}
	return true
}

// offers notes that Resume is about to be called with the token of o.
func (c *checker) offers(o *operation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o.offered = append(o.offered, o.lock.Token())
}

// resumes notes that another locker has resumed the lock of o. It checks that a quorum of nodes had
// the token, and that nobody else has the lock. From now on only the new handle counts.
func (c *checker) resumes(o *operation, lock *redlock.Lock, begin time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if o.wasOffered(lock.Token()) || owner(lock.Token()) != o.name {
		c.violate(RenewalHolds, "%s was resumed without a fresh token of its owner", o.name)
	}
	o.resumed, o.lock = true, lock
	c.held(o, begin)
	c.unlist(o)
	c.isGranted(o)
}

// deleted checks that a command has not deleted the token of a lock that is held. Only Resume may
// replace it. c.mu is held.
func (c *checker) deleted(e execution) {
	for i, token := range e.before {
		o := c.operations[owner(token)]
		if o == nil || o.wasOffered(token) && owner(e.after[i]) == o.name {
			continue
		}
		if e.after[i] != token && o.granted(token) && !o.isOver() {
			c.violate(HeldIsKept, "%s was told by client %d to delete the token of %s, which still holds it",
				e.node.name, e.client, o.name)
		}
	}
}
