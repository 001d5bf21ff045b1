package redlock

import (
	"context"
	"errors"
	"slices"
	"time"
)

// Lead runs fn each time this process becomes the leader, that is the holder of key. After a loss
// it tries again, until ctx ends.
//
// It waits for the key in order of arrival, without a limit, and through outages. Then it runs fn
// and renews the lock in the background. When fn returns, Lead releases the lock, and the next
// process leads one round trip later.
//
// The context of fn ends with the lock and with ctx. Then fn should return, because somebody else
// may lead after a loss. Lead waits for fn, so one call never runs fn twice at the same time. After
// a loss it drops fn's result. It lets others go first for the base delay of WithBackoff, and then
// waits for the key again.
//
// If the leader crashes, there is no leader for at most ttl and one second. This assumes the
// default back-off, and answers from a quorum of nodes.
//
// Lead returns when
//   - ctx ends: nil, because that is the normal shutdown. The lock has been released. If fn then
//     fails with anything but ctx's error or cause, Lead returns that error;
//   - fn returns while ctx goes on and the lock is not lost: fn's result, as from Do;
//   - the Locker is closed: ErrClosed, with ErrLost if fn was running;
//   - an argument is out of range. Wait is refused, because Lead waits until ctx ends.
//
// As with Do, a failed release is not an error of the call. If fn panics, the lock is released and
// the panic continues. With MaxHold the leader gives way to waiting processes after that time, and
// waits again. MinHold delays the next leader.
func (l *Locker) Lead(
	ctx context.Context, key string, ttl time.Duration,
	fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption,
) error {
	if l.isZero() {
		return errNoLocker
	}
	given, err := l.cfg.forAcquire(ttl, opts)
	if err != nil {
		return err
	}
	if given.waitSet {
		return errors.New("redlock: Wait: Lead waits until its ctx ends")
	}
	opts = append([]AcquireOption{AutoRenew(), WaitForever()}, opts...)
	for {
		lock, err := l.Acquire(endless{ctx}, key, ttl, opts...)
		if err != nil {
			if ctx.Err() != nil && errors.Is(err, ErrNotAcquired) {
				return nil
			}
			return err
		}
		switch lost, err := lock.work(ctx, fn); {
		case ctx.Err() != nil && (lost != nil || isShutdown(ctx, err)):
			return nil
		case lost == nil:
			return outcome(nil, err)
		case errors.Is(lost, ErrClosed):
			return lost
		}
		select {
		case <-time.After(l.cfg.backoffBase): // the release has woken others, and they go first
		case <-ctx.Done():
		case <-l.life.Done():
		}
	}
}

// isShutdown reports whether err says only that ctx has ended. errors.Is alone would also accept a
// real failure that is joined with ctx's error.
func isShutdown(ctx context.Context, err error) bool {
	cause := context.Cause(ctx)
	for e := err; e != nil && !errors.Is(cause, e); e = errors.Unwrap(e) {
		switch e := e.(type) {
		case *QuorumError: // its class is a result of its cause
		case interface{ Unwrap() []error }:
			return !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !isShutdown(ctx, part) })
		}
	}
	return errors.Is(err, ctx.Err()) || errors.Is(err, cause)
}

// endless hides the deadline of a ctx, so Acquire waits until ctx ends. If the machine was
// suspended, Acquire would find the deadline over before ctx ends.
type endless struct{ context.Context }

func (endless) Deadline() (deadline time.Time, ok bool) { return time.Time{}, false }
