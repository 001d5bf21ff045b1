package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Do acquires key like Acquire, and runs fn with a context that ends with the lock. It renews the
// lock in the background while fn runs, and releases it afterwards. When its context ends, fn
// should stop: the lock may belong to somebody else by then. fn may release the lock itself. If fn
// panics, the lock is released and the panic continues.
//
// The result tells what happened to the work:
//   - If the acquire fails, fn does not run, and the error is that of Acquire.
//   - If the lock was lost before fn returned, the error is ErrLost and of no other class. It wraps
//     fn's error too. That includes a loss that only the release finds, so fn's context may not have
//     ended. If fn returns ctx.Err(), the error also matches context.Canceled, so test for ErrLost first.
//   - Otherwise it is fn's result, even if too few nodes confirm the release: Trace, Stats and the log
//     report that, and the nodes get the release later. If fn returns the ErrNoQuorum of a Renew,
//     Release or Inspect, that class is hidden, because it would say that fn did not run.
//
// Each outcome has one class of error, so these cases, from a service that charges orders, may stand in any order:
//
//	func answer(err error) (status int, text string) {
//		switch {
//		case err == nil:
//			return 200, "charged"
//		case errors.Is(err, redlock.ErrHeld): // the function did not run
//			return 409, "the account is busy: try again"
//		case errors.Is(err, redlock.ErrNoQuorum): // the function did not run
//			return 503, "not charged: try again"
//		case errors.Is(err, redlock.ErrLost): // the function has run, at least in part
//			return 500, "may have been charged: check before you retry"
//		default: // the function has failed, or the call ended before it asked the nodes
//			return 500, "failed"
//		}
//	}
//
// If a node has replicas, a network partition can give it two primaries, and the key two holders. Do then reports no
// loss if the other holder has finished before the partition ends.
//
// If fn fails to acquire another lock and returns that error, the error keeps its class, so that nested calls of Do act
// as a single call. Therefore take all locks before the work begins. A call for a key that its caller already holds
// waits for itself, unless both calls are readers or both are Reentrant.
func (l *Locker) Do(
	ctx context.Context, key string, ttl time.Duration,
	fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption,
) error {
	if l.enter() { // so that Close waits for fn and the release
		defer l.nodes.Leave()
	}
	q, err := l.checkArguments([]string{key}, ttl, opts)
	if err != nil {
		return err
	}
	if outer := l.outerCall(ctx, &q); outer != nil {
		return outer.reenter(ctx, &q, fn)
	}
	q.autoRenew = true
	k, err := l.await(ctx, &q)
	if err != nil {
		return err
	}
	return outcome(k.work(k.enclose(ctx, &q.acquireConfig), fn))
}

// TryDo runs fn like Do if key is free, and skips it otherwise. It acquires like TryAcquire, so it
// does not wait for a holder, and refuses Wait and WaitForever. For a job that several instances
// start at a time of day, add [Scheduled].
//
// It returns ErrHeld if it skipped fn, and otherwise the results of Do, with one difference: an
// error of fn never matches ErrNotAcquired, ErrHeld or ErrNoQuorum. So a caller that ignores
// ErrHeld cannot overlook a failure of fn.
func (l *Locker) TryDo(
	ctx context.Context, key string, ttl time.Duration,
	fn func(ctx context.Context, lock *Lock) error, opts ...AcquireOption,
) error {
	if l.enter() { // so that Close waits for fn and the release
		defer l.nodes.Leave()
	}
	q, err := l.checkArguments([]string{key}, ttl, opts)
	if err == nil {
		err = q.checkTry()
	}
	if err != nil {
		return err
	}
	if outer := l.outerCall(ctx, &q); outer != nil {
		return hide(outer.reenter(ctx, &q, fn), ErrNotAcquired, ErrHeld, ErrNoQuorum)
	}
	q.autoRenew = true
	k, err := l.try(ctx, &q)
	if err != nil {
		return err
	}
	return hide(outcome(k.work(k.enclose(ctx, &q.acquireConfig), fn)), ErrNotAcquired, ErrHeld, ErrNoQuorum)
}

// work calls fn and releases the lock. lost is not nil if the lock was lost before fn returned.
func (k *Lock) work(ctx context.Context, fn func(ctx context.Context, lock *Lock) error) (lost, err error) {
	inner, cancel := context.WithCancelCause(ctx)
	k.lease.Supervise(ctx.Done(), cancel)
	defer func() {
		cancel(nil)        // first, or the release would set the cause of inner
		_ = k.Release(ctx) // the error is ignored, because fn may have released the lock already
		lost = cmp.Or(lost, k.lease.LossAtRelease())
	}()
	err = fn(inner, k)
	if ended := k.Err(); errors.Is(ended, ErrLost) {
		lost = ended
	}
	return lost, err
}

// outcome combines the two results of work into the error that Do returns. It hides the error classes that would
// misreport what happened to the work.
func outcome(lost, err error) error {
	switch {
	case lost == nil || errors.Is(err, lost):
	case err == nil:
		err = lost
	default: // the text begins with the loss, because err is often only its effect, but errors.As looks into err first
		err = fmt.Errorf("%[2]w; the function returned: %[1]w", err, lost)
	}
	switch {
	case errors.Is(err, ErrLost): // the lost lock is this lock, or another lock that fn took
		return hide(err, ErrNotAcquired, ErrHeld, ErrNoQuorum, ErrReleased)
	case errors.Is(err, errUnconfirmed):
		return hide(err, ErrNotAcquired, ErrHeld, ErrNoQuorum)
	}
	return err
}

// Lead runs fn each time this process becomes the leader, that is the holder of key. After a loss
// it tries again, until ctx ends.
//
// It waits for the key in order of arrival, without a limit, and through outages; pass OnWait to
// learn why it waits. Then it runs fn and renews the lock in the background. When fn returns, Lead
// releases the lock and returns too, and the next process leads one round trip later. So fn must
// wait for the goroutines that it starts.
//
// The context of fn ends with the lock and with ctx. Then fn should return, because another process
// may lead after a loss. Lead waits for fn, so one call never runs fn twice at the same time. After
// a loss, Lead drops fn's result, lets other processes go first for the base delay of WithBackoff,
// and then waits for the key again.
//
// If the leader crashes, there is no leader for at most ttl and one second. This assumes the
// default back-off, and answers from a quorum of nodes.
//
// Lead returns when
//   - ctx ends: nil, because that is the normal shutdown. The lock has been released. If fn then
//     fails with anything but ctx's error or cause, Lead returns that error;
//   - fn returns before its context ends: fn's result as from Do, so ErrLost if the release finds a loss;
//   - the Locker is closed: ErrClosed, with ErrLost if fn was running;
//   - the clients are refused for how they name keys, as [New] explains: ErrNoQuorum;
//   - an argument is out of range. Wait is refused, because Lead waits until ctx ends, and so is Shared.
//
// As with Do, an unconfirmed release is not an error of the call. If fn panics, the lock is released
// and the panic continues. MinHold delays the next leader.
//
// With MaxHold, leaders take turns. The context of fn ends about ttl/3 before the lock does, and if
// fn returns in that time, the lock is released and not lost. Lead drops fn's result and waits again.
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
	if given.shared {
		return errors.New("redlock: Shared: Lead elects one leader; use Do for a reader")
	}
	if l.enter() { // so that Close waits for fn and the release
		defer l.nodes.Leave()
	}
	opts = append([]AcquireOption{leading, AutoRenew(), WaitForever()}, opts...)
	for {
		lock, err := l.Acquire(endless{ctx}, key, ttl, opts...)
		if err != nil {
			if ctx.Err() != nil && errors.Is(err, ErrNotAcquired) {
				return nil
			}
			return err
		}
		if again, err := lock.serveTerm(ctx, ttl, given.maxHold, fn); !again {
			return err
		}
		_ = l.nodes.Sleep(ctx, l.cfg.backoffBase) // the release has woken others, and they go first
	}
}

var errTermOver = errors.New("redlock: the leader's MaxHold is about to end")

// serveTerm runs fn once and releases the lock. If again is true, Lead should wait for the key again. Otherwise Lead
// should return err.
func (k *Lock) serveTerm(
	ctx context.Context, ttl, maxHold time.Duration, fn func(ctx context.Context, lock *Lock) error,
) (again bool, err error) {
	interrupted := false // whether a loss or MaxHold stopped fn, whose result then says nothing about its work
	lost, err := k.work(ctx, func(ctx context.Context, k *Lock) error {
		term, endTerm := context.WithCancelCause(ctx)
		defer endTerm(nil)
		if maxHold > 0 {
			ttl = ttl.Truncate(time.Millisecond)
			margin := k.locker.cfg.drift.Margin(ttl)
			notice := (ttl - margin) / 3
			end := k.lease.Start().Add(maxHold - margin - notice)
			timer := time.AfterFunc(end.Left(k.locker.nodes.Now()), func() { endTerm(errTermOver) })
			defer timer.Stop()
		}
		err := fn(term, k)
		interrupted = errors.Is(k.Err(), ErrLost) || context.Cause(term) == errTermOver
		return err
	})
	if ctx.Err() != nil {
		if interrupted || err == nil || isShutdown(ctx, err) {
			return false, nil
		}
	}
	switch {
	case errors.Is(lost, ErrClosed):
		return false, lost
	case interrupted:
		return true, nil
	}
	return false, outcome(lost, err)
}

// isShutdown reports whether err says only that ctx has ended. errors.Is alone would also accept a
// real failure that is joined with ctx's error.
func isShutdown(ctx context.Context, err error) bool {
	cause := context.Cause(ctx)
	for e := err; e != nil && !errors.Is(cause, e); e = errors.Unwrap(e) {
		switch e := e.(type) {
		case *QuorumError: // its class only follows from its cause, so it is not treated as a joined error
		case interface{ Unwrap() []error }:
			return !slices.ContainsFunc(e.Unwrap(), func(part error) bool { return !isShutdown(ctx, part) })
		}
	}
	return errors.Is(err, ctx.Err()) || errors.Is(err, cause)
}

// endless hides the deadline of a ctx, so that Acquire waits until the ctx ends. Otherwise, after the machine was
// suspended, Acquire would find that the deadline has passed while the ctx has not ended yet.
type endless struct{ context.Context }

func (endless) Deadline() (deadline time.Time, ok bool) { return time.Time{}, false }
