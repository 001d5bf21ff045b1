package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// errWork is the failure of a function that has nothing to do with its lock.
var errWork = errors.New("the work failed")

// recipe runs a function under a lock, by Do, TryDo or Lead.
func (a *actor) recipe(l *redlock.Locker, name string) {
	ttl := a.drawTTL()
	w := a.calls.newWork(a.locker, name, a.drawPermits(), a.drawKeys()[0])
	w.op.reads = a.plan.drawReader(a.rng)
	var options []redlock.AcquireOption
	maxHold := ttl + upTo(a.rng, ttl)
	limited := chance(a.rng, 0.3)
	if limited {
		options = append(options, redlock.MaxHold(maxHold))
	}
	fn := func(ctx context.Context) error { return a.labour(ctx, w.op, ttl, limited) }
	a.accident(name, ttl)
	ctx, cancel, _ := a.context(2 * ttl)
	defer cancel()
	switch x := a.rng.IntN(3); {
	case x == 0:
		w.do(ctx, l.Do, ttl, fn, append(options, redlock.Wait(a.patience(ttl)))...)
	case w.op.reads: // it can have neither MinHold nor Lead
		w.do(ctx, l.TryDo, ttl, fn, options...)
	case x == 1:
		minHold := between(a.rng, a.plan.ttl/20, min(maxHold, a.plan.longestHold()))
		w.do(ctx, l.TryDo, ttl, fn, append(options, redlock.MinHold(minHold))...)
	default:
		ctx, stop := context.WithTimeout(ctx, upTo(a.rng, 6*a.plan.ttl))
		defer stop()
		w.lead(ctx, l, ttl, fn, options...)
	}
}

// labour is the function of an actor. It may ignore its context, return just before its MaxHold, or
// lose its key when only the release can still notice.
func (a *actor) labour(ctx context.Context, o *operation, ttl time.Duration, limited bool) error {
	if chance(a.rng, 0.2) {
		ctx = context.WithoutCancel(ctx)
	}
	select {
	case <-time.After(between(a.rng, a.plan.ttl/100, 2*min(ttl, 2*a.plan.ttl))):
	case <-ctx.Done():
	}
	a.pause(a.roundTimeout(ttl) / 10)
	if limited && ttl != a.plan.longTTL && chance(a.rng, 0.5) {
		a.useUp(o.lock)
	}
	if a.plan.careless && chance(a.rng, 0.3) {
		a.weather.bring(a.weather.deleteEverywhere(o.keys[0]), 0)
	}
	return choose(a.rng, nil, nil, errWork)
}

// useUp returns just before a lock with MaxHold ends, and delays the release, which may find the key expired.
func (a *actor) useUp(lock *redlock.Lock) {
	margin := time.Microsecond + upTo(a.rng, a.way())
	for lock.Validity() > 2*margin {
		time.Sleep(lock.Validity() - margin)
	}
	id := a.locker.id
	a.weather.bring(a.weather.cutOff(fmt.Sprintf("client %d", id), id, anyone, true, false), margin)
}
