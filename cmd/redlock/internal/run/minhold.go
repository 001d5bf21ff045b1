package run

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/jobretry"
	"github.com/redlock-go/redlock/internal/seam"
)

// try acquires the lock without waiting for a running command. It does wait out the last moment of
// an earlier --min-hold, because a schedule with that period starts the next job just then. It also
// tries again for a moment if it is refused but finds no holder, or else the job might run nowhere.
func (r *run) try(ctx context.Context) (*redlock.Lock, error) {
	begun := time.Now()
	var firstRefusal time.Time
	for {
		lock, err := r.tryThroughOutage(ctx, begun)
		if !errors.Is(err, redlock.ErrHeld) || r.minHold == 0 || errors.Is(err, jobretry.ErrHasRun) {
			return lock, err
		}
		firstRefusal = cmp.Or(firstRefusal, time.Now())
		rest := r.restOfHold(ctx)
		switch {
		case !r.scheduled && rest <= r.moment()-time.Since(begun):
			// The new hold counts from our start, or the delays would add up from run to run.
			r.keptUntil = begun.Add(r.minHold)
		case rest > 0 || time.Since(firstRefusal) > r.moment():
			return nil, err
		}
		if !clock.Sleep(ctx, cmp.Or(rest, tiePause)+2*time.Millisecond) { // the nodes round down
			return nil, err
		}
	}
}

// tryThroughOutage asks for the lock until the nodes decide, or the time for retries is over. If r.keptUntil is set, the
// hold ends then.
func (r *run) tryThroughOutage(ctx context.Context, begun time.Time) (*redlock.Lock, error) {
	options, isLate := r.options(), !r.keptUntil.IsZero()
	if !r.retries {
		if r.scheduled {
			options = append(options, seam.HoldAfterPause.(redlock.AcquireOption))
		}
		if isLate {
			options = append(options, redlock.MinHold(max(time.Millisecond, time.Until(r.keptUntil))))
		}
		return r.TryAcquire(ctx, r.locker, options...)
	}
	call := jobretry.Call{IsOutage: func(err error) bool { return r.MayBeOwnRefusal(r.locker, err) }}
	if isLate {
		call.Late = time.Since(begun)
	}
	options = append(options, seam.AsJob(&call).(redlock.AcquireOption))
	lock, err := r.locker.TryAcquireAll(ctx, r.Keys, r.TTL, options...)
	if call.Late > 0 {
		r.keptUntil = begun.Add(r.minHold)
	}
	return lock, err
}

// moment is how long [run.try] goes on. It is a small part of the hold, so a start earlier in a hold counts
// as the same job on a machine that is late, and not as the next job.
func (r *run) moment() time.Duration { return min(time.Second, r.minHold/5) }

// tiePause is the time between two attempts for a key without a holder.
const tiePause = 10 * time.Millisecond

const unknownRest = time.Duration(1<<63 - 1)

// restOfHold returns the time until one permit is free on all keys. That is 0 if it has no
// holder now, and [unknownRest] if running commands hold them all, or if the nodes do not tell.
func (r *run) restOfHold(ctx context.Context) time.Duration {
	rests := make([]time.Duration, r.Permits())
	for _, key := range r.Keys {
		states, err := r.locker.InspectPermits(ctx, key, len(rests))
		if err != nil {
			return unknownRest
		}
		for permit, s := range states {
			switch {
			case !s.Held: // it has just expired, or other callers share the votes
			case cli.IsFinished(s.Token, s.TTL):
				rests[permit] = max(rests[permit], s.TTL)
			default:
				rests[permit] = unknownRest
			}
		}
	}
	return slices.Min(rests)
}
