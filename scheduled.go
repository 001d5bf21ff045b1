package redlock

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Scheduled makes TryDo or TryAcquire run a job on one of the instances that start it at about the same time.
//
// minHold is as for [MinHold], and keeps an instance that starts late from repeating the job. Make it longer than the
// difference between the instances' start times, and shorter than the interval between runs. maxHold is as for
// [MaxHold], and ends a job that hangs. Make it shorter than the interval too. Zero turns either off.
//
// [ErrHeld] then means that another instance runs the job or has run it, so it is the only error to ignore. Any exclusive
// lock of this library looks like a run, so give the job a key of its own. A token that this Locker has left behind in an
// outage never does. The call does not wait for a running job. But if it has met an outage itself, or the key is about to
// expire, it watches another instance's token for up to a second, and retries if that goes without leaving a hold.
//
// While it finds neither a run nor a free key, the call retries for a quarter of minHold, and ten seconds at most. The
// retries do not move the end of the hold. After that the job may have run nowhere, and the error is an
// [ErrNotAcquired] that gives the reason, such as [ErrNoQuorum], readers, or an attempt that timed out. A lock of another
// library gives such an error without retries, because it may be the same job; errors.As then finds the refusal.
//
// MinHold, MaxHold, Shared, Permits, Reentrant and several keys are refused beside this option. Calls that wait, and
// Resume, refuse it.
func Scheduled(minHold, maxHold time.Duration) AcquireOption {
	return func(c *acquireConfig) { c.scheduled, c.minHold, c.maxHold = true, minHold, maxHold }
}

const (
	retryLimit = 10 * time.Second
	retryPause = 250 * time.Millisecond
)

var errScheduledWaits = errors.New("redlock: Scheduled: a call that waits would run the job on every instance in turn; " +
	"use TryDo or TryAcquire")

// checkScheduled refuses the options that a scheduled job cannot have. longest is the largest minHold.
func (c *acquireConfig) checkScheduled(keys int, ttl, longest time.Duration) error {
	switch {
	case c.minSet || c.holdSet:
		return errors.New("redlock: Scheduled: it sets MinHold and MaxHold itself; leave those out")
	case c.shared:
		return errors.New("redlock: Scheduled: with Shared, every instance would run the job")
	case c.permits != 1:
		return errors.New("redlock: Scheduled: with Permits, several instances would run the job")
	case c.reentrant:
		return errors.New("redlock: Scheduled: with Reentrant, the holds of an outer call would apply")
	case c.resumes:
		return errors.New("redlock: Scheduled: Resume does not start a job; pass MinHold and MaxHold")
	case keys > 1:
		return errors.New("redlock: Scheduled: a job has one key; lock the others inside the job")
	case c.minHold != 0 && (c.minHold < time.Millisecond || c.minHold > longest):
		return fmt.Errorf("redlock: Scheduled: minHold %v is neither 0 nor within 1ms … %v", c.minHold, longest)
	case c.maxHold != 0 && (c.maxHold < ttl || c.maxHold > maxTTL):
		return fmt.Errorf("redlock: Scheduled: maxHold %v is neither 0 nor within ttl (%v) … %v", c.maxHold, ttl, maxTTL)
	}
	return nil
}

// tryScheduled repeats tryOnce until it has the lock, has seen a run of the job, or is out of time.
func (l *Locker) tryScheduled(ctx context.Context, q *request) (*Lock, error) {
	begin, limit := l.nodes.Now(), min(retryLimit, q.minHold/4)
	retries, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	k, err := l.tryOnce(ctx, q)
	for {
		retry := false
		switch {
		case errors.Is(err, ErrNoQuorum):
			q.metOutage = true
			retry = !l.hidesForeignLock(ctx, q, err)
		case errors.Is(err, ErrHeld):
			retry, err = l.explainRefusal(ctx, q, err, begin.Add(limit))
		}
		if !retry {
			return k, err
		}
		if l.nodes.Sleep(retries, retryPause) != nil {
			break
		}
		q.retriedAfter = l.nodes.Now().Since(begin)
		if q.retriedAfter > limit { // timers stand still while the machine is suspended
			break
		}
		previous := err
		k, err = l.tryOnce(retries, q)
		if err != nil && retries.Err() != nil {
			err = previous // an attempt that was cut off does not tell the reason
			break
		}
	}
	if ended := l.nodes.Err(ctx); ended != nil && !errors.Is(err, ended) {
		err = fmt.Errorf("%w; no more retries: %w", err, ended)
	}
	return nil, err
}
