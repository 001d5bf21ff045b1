package recovery

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/test/fakesite"
)

const ttl = 20 * time.Second

// kindOfLock returns the options for a reader, a permit or, most often, a plain lock.
func kindOfLock(i int) []redlock.AcquireOption {
	switch i % 5 {
	case 1:
		return []redlock.AcquireOption{redlock.Shared()}
	case 2:
		return []redlock.AcquireOption{redlock.Permits(2)}
	}
	return nil
}

// traffic is what an application does with its Locker during the events. Any call may fail.
type traffic struct {
	site    *site
	locker  *redlock.Locker
	ctx     context.Context
	cancel  context.CancelFunc
	callers sync.WaitGroup
}

func startTraffic(s *site, l *redlock.Locker) *traffic {
	t := &traffic{site: s, locker: l}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.repeat(time.Second, func(i int) { t.lockBriefly(i, "brief") })
	t.repeat(4*time.Second, t.wait)
	t.repeat(time.Second, t.hold)
	return t
}

// stop returns when all calls have ended.
func (t *traffic) stop() {
	t.cancel()
	t.callers.Wait()
}

// repeat starts a caller, who pauses after each call.
func (t *traffic) repeat(pause time.Duration, call func(i int)) {
	t.callers.Go(func() {
		for i := 0; t.ctx.Err() == nil; i++ {
			call(i)
			clock.Sleep(t.ctx, pause)
		}
	})
}

// peak starts callers who each take a lock at the same time.
func (t *traffic) peak(callers int) {
	for caller := range callers {
		t.callers.Go(func() { t.lockBriefly(caller, "peak") })
	}
}

// visit starts a caller who takes a few locks in the range r, one after the other.
func (t *traffic) visit(r int) {
	t.callers.Go(func() {
		t.lockBriefly(r, "first")
		t.lockBriefly(r, "second")
	})
}

// lockBriefly goes through all ranges and all kinds of lock as i grows.
func (t *traffic) lockBriefly(i int, name string) {
	key, kind := fakesite.KeyIn(i%fakesite.Ranges, fmt.Sprint(name, "-", i)), kindOfLock(i)
	if k, err := t.locker.TryAcquire(t.ctx, key, ttl, kind...); err == nil {
		_ = k.Release(t.ctx)
	}
}

// hold keeps a lock until it is lost.
func (t *traffic) hold(i int) {
	k, err := t.locker.TryAcquire(t.ctx, fakesite.KeyIn((i*5+6)%fakesite.Ranges, "held"), ttl, redlock.AutoRenew())
	if err != nil {
		return
	}
	select {
	case <-k.Done():
	case <-t.ctx.Done():
	}
	_ = k.Release(t.ctx)
}

// wait waits for the key of another process to expire.
func (t *traffic) wait(i int) {
	const held = time.Second
	key := fakesite.KeyIn(i*5%fakesite.Ranges, fmt.Sprint("awaited-", i))
	t.site.occupy(key, held)
	if k, err := t.locker.Acquire(t.ctx, key, ttl, redlock.Wait(5*held)); err == nil {
		_ = k.Release(t.ctx)
	}
}
