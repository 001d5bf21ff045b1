package redlock

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// Do acquires key like Acquire, and runs fn with a context that ends with the lock. It renews the
// lock in the background while fn runs, and releases it afterwards. When its context ends, fn
// should stop: the lock may belong to somebody else by then. fn may release the lock itself. If fn
// panics, the lock is released and the panic continues.
//
// The result tells what happened to the work (the package documentation has a complete switch):
//   - If the acquire fails, fn does not run, and the error is that of Acquire.
//   - If the lock was lost before fn returned, the error is ErrLost and of no other class. It wraps
//     fn's error too. That includes a loss that only the release finds, so fn's context may not have
//     ended.
//   - Otherwise it is fn's result, even if too few nodes confirm the release: Trace, Stats and the log
//     report that, and the nodes get the release later. If fn returns the ErrNoQuorum of a Renew,
//     Release or Inspect, that class is hidden, because it would say that fn did not run.
//
// If fn fails to acquire another lock and returns that error, it keeps its class, so that nested
// calls of Do act as one. Therefore take all locks before the work begins.
func (l *Locker) Do(
	ctx context.Context, key string, ttl time.Duration,
	fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption,
) error {
	if l.enter() { // so that Close waits for fn and the release
		defer l.leave()
	}
	k, err := l.Acquire(ctx, key, ttl, append(slices.Clip(opts), AutoRenew())...)
	if err != nil {
		return err
	}
	return outcome(k.work(ctx, fn))
}

// TryDo runs fn like Do if key is free, and skips it otherwise. It acquires like TryAcquire, so it
// does not wait for a holder, and refuses Wait and WaitForever. Add MinHold if callers that arrive
// shortly after fn has finished should skip it too.
//
// It returns ErrHeld if it skipped fn, and otherwise the results of Do, with one difference: an
// error of fn never matches ErrNotAcquired, ErrHeld or ErrNoQuorum. So a caller that ignores
// ErrHeld cannot overlook a failure of fn.
func (l *Locker) TryDo(
	ctx context.Context, key string, ttl time.Duration,
	fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption,
) error {
	if l.enter() { // so that Close waits for fn and the release
		defer l.leave()
	}
	k, err := l.TryAcquire(ctx, key, ttl, append(slices.Clip(opts), AutoRenew())...)
	if err != nil {
		return err
	}
	return hide(outcome(k.work(ctx, fn)), ErrNotAcquired, ErrHeld, ErrNoQuorum)
}

// work calls fn and releases the lock. lost is not nil if the lock was lost before fn returned.
func (k *Lock) work(ctx context.Context, fn func(ctx context.Context, lock *Lock) error) (lost, err error) {
	k.mu.Lock()
	k.shutdown = ctx.Done()
	k.mu.Unlock()
	defer func() {
		_ = k.Release(ctx) // fn may have made the first call
		k.mu.Lock()
		defer k.mu.Unlock()
		lost = cmp.Or(lost, k.lostBefore)
	}()
	inner, cancel := k.Context(ctx)
	defer cancel()
	err = fn(inner, k)
	if ended := k.Err(); errors.Is(ended, ErrLost) {
		lost = ended
	}
	return lost, err
}

// outcome makes one error of the results of work.
func outcome(lost, err error) error {
	if lost != nil && !errors.Is(err, lost) {
		err = errors.Join(err, lost)
	}
	switch {
	case errors.Is(err, ErrLost): // this lock, or one that fn took
		return hide(err, ErrNotAcquired, ErrHeld, ErrNoQuorum, ErrReleased)
	case errors.Is(err, errUnconfirmed):
		return hide(err, ErrNotAcquired, ErrHeld, ErrNoQuorum)
	}
	return err
}
