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

// comeAndGo is run with a new locker for each lock, as of a process that has only just started.
func (w *soakWorker) comeAndGo(ctx context.Context, urls []string) {
	for ctx.Err() == nil {
		l, err := redlock.Open(urls, soakOptions...)
		if err != nil {
			w.t.Error(err)
			return
		}
		w.locker = l
		w.once(ctx)
		if err := l.Close(); err != nil {
			w.t.Errorf("close: %v", err)
		}
	}
}

func (w *soakWorker) run(ctx context.Context) {
	for ctx.Err() == nil {
		w.once(ctx)
	}
}

func (w *soakWorker) once(ctx context.Context) {
	plan := rand.IntN(100)
	ttl := between(soakLeast, soakMost)
	opts := []redlock.AcquireOption{redlock.Wait(between(100, 1500))}
	if plan < 8 {
		opts = append(opts, redlock.AutoRenew())
	}
	g := grant{worker: w.index, key: soakKeys[rand.IntN(len(soakKeys))], asked: w.h.now()}
	k, err := w.locker.Acquire(ctx, g.key, ttl, opts...)
	g.got = w.h.now()
	if err != nil {
		w.refused(ctx, err)
		return
	}
	g.token, g.fence = k.Token(), k.Fence()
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

// release records the grant up to the moment that Release is called, if it lasted so long.
func (w *soakWorker) release(k *redlock.Lock, g grant, ended time.Duration) {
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
