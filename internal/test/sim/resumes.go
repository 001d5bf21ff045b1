package sim

import (
	"context"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
)

// competingResumes hands a lock on several times, each time to two lockers at once. One holder detaches its
// handle first. Some resumptions are cancelled, and a node may miss the last one.
func (e *episode) competingResumes() {
	o, holder := e.take(e.holder, []string{"estate"}, e.ttl), e.holder
	if o == nil {
		return
	}
	for i := range 3 {
		if chance(e.rng, 0.5) {
			holder = e.cancelHeir(o, holder)
		}
		if i == 1 {
			e.check.expect(o.lock.Detach() == o.lock.Token(), LocksLive, "%s cannot be detached", o.name)
			e.calls.discard(o.name, o.lock) // the heirs must find the token all the same
		}
		holder = e.raceHeirs(o, holder)
	}
	if e.plan.nodes > 1 {
		e.missHeir(o)
	}
	e.calls.release(o)
	e.breathe()
	e.gone(o)
	if job := e.runJob(); job != nil {
		e.breathe()
		lock := e.resume(context.Background(), e.rival, job, e.ttl)
		e.check.expect(lock == nil, MinHoldLasts, "%s was resumed after its release", job.name)
	}
}

// resume calls Resume with the token of o. It returns nil if that fails.
func (e *episode) resume(ctx context.Context, l *locker, o *operation, ttl time.Duration) (lock *redlock.Lock) {
	e.check.offers(o)
	e.log.add(l.name(), "resumes %s, ttl %v", o.name, ttl)
	var err error
	e.calls.bounded(l.name(), "resume", 5*e.plan.timeout(), func() {
		lock, err = l.current.Resume(ctx, o.asked[0], o.lock.Token(), ttl, o.with()...)
	})
	e.log.add(l.name(), "resumed %s: %v", o.name, err)
	return lock
}

// inherit makes lock the handle of o, and releases the former one, which must do no harm.
func (e *episode) inherit(o *operation, lock *redlock.Lock, begin time.Time) {
	former := o.lock
	e.check.resumes(o, lock, begin)
	e.breathe()
	e.calls.discard(o.name, former)
	e.breathe()
}

// raceHeirs gives the token to two lockers. Exactly one must get the lock, and is returned.
func (e *episode) raceHeirs(o *operation, holder *locker) *locker {
	var group sync.WaitGroup
	var locks [2]*redlock.Lock
	begin, heirs := time.Now(), e.rng.Perm(e.plan.lockers)
	for i := range locks {
		after := upTo(e.rng, choose(e.rng, e.way, e.way, 10*e.way))
		group.Go(func() {
			time.Sleep(after)
			locks[i] = e.resume(context.Background(), e.lockers[heirs[i]], o, e.ttl)
		})
	}
	group.Wait()
	e.check.expect(locks[0] == nil || locks[1] == nil, OneHolder, "two lockers resumed %s", o.name)
	e.check.expect(locks[0] != nil || locks[1] != nil, TieIsSettled, "neither of two lockers resumed %s", o.name)
	for i, lock := range locks {
		if heir := e.lockers[heirs[i]]; lock != nil {
			e.check.expect(heir != holder || isDone(o.lock), LossIsTold, "%s has two handles in one Locker", o.name)
			e.inherit(o, lock, begin)
			e.backed(o, heir)
			return heir
		}
	}
	return holder
}

// cancelHeir cancels a resumption with a shorter TTL while it is under way. If it fails, the nodes
// must go on keeping the former token. cancelHeir returns the locker that has the lock afterwards.
func (e *episode) cancelHeir(o *operation, holder *locker) *locker {
	ctx, cancel := context.WithTimeout(context.Background(), upTo(e.rng, 4*e.way))
	defer cancel()
	begin, heir := time.Now(), choose(e.rng, e.lockers...)
	if lock := e.resume(ctx, heir, o, e.ttl/2); lock != nil {
		e.inherit(o, lock, begin)
		return heir
	}
	e.breathe()
	e.check.lives(o)
	e.backed(o, holder)
	return holder
}

// missHeir hands the lock on while a node is down, which comes back with the former token. The
// former handle is left alone, so only the heir can get rid of that token.
func (e *episode) missHeir(o *operation) {
	e.renew(o, e.ttl) // a race may have left the lock on a bare quorum
	e.breathe()
	choose(e.rng, e.nodes...).drop(o.keys...)
	e.renew(o, e.ttl) // it must put that key back
	e.breathe()
	n := choose(e.rng, e.nodes...)
	e.log.add("episode", "%s is down, and keeps its data", n.name)
	n.crash(false)
	e.breathe()
	if e.plan.permits > 1 { // it may be the node that chooses them
		e.cycle(e.bystander)
	}
	begin := time.Now()
	lock := e.resume(context.Background(), choose(e.rng, e.lockers...), o, 2*e.ttl)
	e.check.expect(lock != nil, LocksLive, "%s cannot be resumed while one node is down", o.name)
	if lock != nil {
		e.check.resumes(o, lock, begin)
	}
	e.breathe()
	e.restart(n.id, true)
	time.Sleep(grace)
}
