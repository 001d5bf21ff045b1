package e2e

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/redlock-go/redlock"
)

// soakWorker takes one lock after the other and does with it what users do, and should not do.
type soakWorker struct {
	t      *testing.T
	h      *history
	index  int
	locker *redlock.Locker
}

// comeAndGo is run with a new locker for each turn, as of a process that has only just started.
func (w *soakWorker) comeAndGo(ctx context.Context, turn soakTurn, urls []string, opts []redlock.Option) {
	for ctx.Err() == nil {
		l, err := redlock.Open(urls, opts...)
		if err != nil {
			w.t.Error(err)
			return
		}
		w.locker = l
		turn(w, ctx)
		w.close()
	}
}

func (w *soakWorker) close() {
	if err := w.locker.Close(); err != nil {
		w.t.Errorf("close: %v", err)
	}
}

func (w *soakWorker) run(ctx context.Context, turn soakTurn) {
	for ctx.Err() == nil {
		turn(w, ctx)
	}
}

// soakTurn is what a worker does again and again.
type soakTurn func(*soakWorker, context.Context)

func (w *soakWorker) takePlainLock(ctx context.Context) {
	w.take(ctx, grant{key: soakKeys[rand.IntN(len(soakKeys))]})
}

func (w *soakWorker) takePermit(ctx context.Context) {
	if k := w.take(ctx, grant{key: permitsKey, permits: soakPermits}); k != nil {
		w.h.reach(permitGranted(k.Permit()))
	}
}

// options returns those that ask for a grant like g.
func (g grant) options() (opts []redlock.AcquireOption) {
	if g.shared {
		opts = append(opts, redlock.Shared())
	}
	if g.permits > 0 {
		opts = append(opts, redlock.Permits(g.permits))
	}
	return opts
}

// take waits for a grant like g, and uses it in one of several ways. It returns nil if it was refused.
func (w *soakWorker) take(ctx context.Context, g grant) *redlock.Lock {
	plan := rand.IntN(100)
	ttl := between(soakLeast, soakMost)
	opts := append(g.options(), redlock.Wait(between(100, 1500)))
	if plan < 8 {
		opts = append(opts, redlock.AutoRenew())
	}
	g.worker, g.asked = w.index, w.h.now()
	k, err := w.locker.Acquire(ctx, g.key, ttl, opts...)
	g.got = w.h.now()
	if err != nil {
		w.refused(ctx, err)
		return nil
	}
	g.token, g.fence, g.permit = k.Token(), k.Fence(), k.Permit()
	switch {
	case plan < 8: // renews itself
		w.release(k, g, w.hold(ctx, k, between(100, 2500)))
	case plan < 30:
		w.release(k, g, w.renew(ctx, k, ttl))
	case plan < 36: // outstays the validity, and releases only then
		seen := w.hold(context.Background(), k, 2*ttl)
		time.Sleep(between(0, 300))
		w.release(k, g, seen)
	case plan < 44: // crashes
		g.end, g.how = w.until(k), "abandoned"
		w.h.add(g)
	default:
		w.release(k, g, w.hold(ctx, k, between(1, 150)))
	}
	return k
}

// hold keeps k for d and returns when it was seen to end before; forever if it was not.
func (w *soakWorker) hold(ctx context.Context, k *redlock.Lock, d time.Duration) (ended time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-k.Done():
		return w.h.now()
	case <-timer.C:
	case <-ctx.Done():
	}
	return forever
}

const forever = time.Duration(1<<63 - 1)

// renew keeps k for a few renewals with ttls of different lengths.
func (w *soakWorker) renew(ctx context.Context, k *redlock.Lock, ttl time.Duration) (ended time.Duration) {
	for range 1 + rand.IntN(5) {
		if ended := w.hold(ctx, k, min(between(20, 500), ttl/2)); ended != forever || ctx.Err() != nil {
			return ended
		}
		err := k.Renew(ctx, between(soakLeast, soakMost))
		seen := w.h.now()
		switch {
		case err == nil:
			w.h.count("renewal: done")
		case errors.Is(err, redlock.ErrLost):
			w.h.count("renewal: lost")
			return seen
		case errors.Is(err, redlock.ErrNoQuorum):
			w.h.count("renewal: no quorum")
		case ctx.Err() == nil:
			w.t.Errorf("renew: %v", err)
		}
	}
	return forever
}

// release records the grant up to the moment that Release is called, if it lasted so long. It reports
// whether a quorum has confirmed the release while the lock was valid.
func (w *soakWorker) release(k *redlock.Lock, g grant, ended time.Duration) (confirmed bool) {
	called := w.h.now()
	err := k.Release(context.Background())
	g.end = min(called, ended, w.until(k)) // until stays where it was
	g.how = "released"
	switch {
	case err == nil:
		w.h.count("release: done")
	case errors.Is(err, redlock.ErrLost):
		g.how = "lost"
		w.h.count("release: lost")
	case errors.Is(err, redlock.ErrNoQuorum):
		w.h.count("release: no quorum")
	default:
		w.t.Errorf("release: %v", err)
	}
	w.h.add(g)
	return err == nil && w.h.now() < w.until(k)
}

func (w *soakWorker) until(k *redlock.Lock) time.Duration { return k.Until().Sub(w.h.begin) }

func (w *soakWorker) refused(ctx context.Context, err error) {
	class := "ctx ended"
	switch {
	case !errors.Is(err, redlock.ErrNotAcquired):
		w.t.Errorf("acquire: %v", err)
		class = "other"
	case ctx.Err() != nil:
	case errors.Is(err, redlock.ErrHeld):
		class = "held"
	case errors.Is(err, redlock.ErrNoQuorum):
		class = "no quorum"
	default:
		w.t.Errorf("acquire: of no class: %v", err)
	}
	w.h.count("not acquired: " + class)
}
