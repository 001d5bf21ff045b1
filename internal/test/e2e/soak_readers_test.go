package e2e

import (
	"context"
	"errors"
	"math/rand/v2"

	"github.com/redlock-go/redlock"
)

// doCall is Do or TryDo on readersKey.
type doCall struct{ shared, tries, reentrant bool }

// readOrWrite is one turn at readersKey.
func (w *soakWorker) readOrWrite(ctx context.Context) {
	switch plan := rand.IntN(100); {
	case plan < 8: // rarely, because take may keep the key for seconds
		w.take(ctx, grant{key: readersKey, shared: true})
	case plan < 11:
		w.take(ctx, grant{key: readersKey})
	case plan < 45:
		w.do(ctx, doCall{shared: true, tries: true}, nil, func(ctx context.Context, _ *redlock.Lock) {
			w.h.reach(readerTries)
			sleep(ctx, between(1, 150))
		})
	case plan < 63:
		w.nest(ctx, doCall{shared: true}, readerNests)
	case plan < 81:
		w.nest(ctx, doCall{shared: true, reentrant: true}, readerReenters)
	default:
		w.nest(ctx, doCall{reentrant: true}, writerReenters)
	}
	sleep(ctx, between(0, 50)) // or refusals of TryDo would keep a processor busy
}

// nest makes a call inside another one of its kind. The outer function works before the inner call, so
// that writers begin to wait, and after it, so that the history shows if its key was given away.
func (w *soakWorker) nest(ctx context.Context, call doCall, m milestone) {
	w.do(ctx, call, nil, func(ctx context.Context, outer *redlock.Lock) {
		sleep(ctx, between(1, 50))
		inner := call
		inner.tries = rand.IntN(2) == 0
		reentered := false
		w.do(ctx, inner, outer, func(ctx context.Context, k *redlock.Lock) {
			w.h.reach(m)
			reentered = k == outer
			sleep(ctx, between(1, 100))
		})
		switch ended := outer.Err(); {
		case errors.Is(ended, redlock.ErrReleased):
			w.t.Errorf("%+v has released the outer lock", inner)
		case ended == nil && ctx.Err() == nil && reentered != call.reentrant:
			w.t.Errorf("%+v under a lock that is held: reentered is %v", inner, reentered)
		}
		sleep(ctx, between(1, 50))
	})
}

// do makes the call, and records a grant for as long as work ran. If it ran under the lock outer, which
// may be nil, the grant of that lock covers it.
func (w *soakWorker) do(ctx context.Context, call doCall, outer *redlock.Lock, work func(context.Context, *redlock.Lock)) {
	g := grant{worker: w.index, key: readersKey, shared: call.shared, asked: w.h.now(), how: "released"}
	run, opts := w.locker.TryDo, g.options()
	if !call.tries {
		run, opts = w.locker.Do, append(opts, redlock.Wait(between(100, 1500)))
	}
	if call.reentrant {
		opts = append(opts, redlock.Reentrant())
	}
	var k *redlock.Lock
	var lost error
	err := run(ctx, g.key, between(soakLeast, soakMost), func(ctx context.Context, lock *redlock.Lock) error {
		k, g.got = lock, w.h.now()
		work(ctx, k)
		g.end, lost = w.h.now(), k.Err()
		return nil
	}, opts...)
	switch {
	case k == nil:
		w.refused(ctx, err)
		return
	case errors.Is(err, redlock.ErrLost):
		g.how = "lost"
	case err != nil || lost != nil:
		w.t.Errorf("%+v returned %v, and the lock's error was %v", call, err, lost)
	}
	if k != outer {
		g.token, g.fence, g.end = k.Token(), k.Fence(), min(g.end, w.until(k))
		w.h.add(g)
	}
}
