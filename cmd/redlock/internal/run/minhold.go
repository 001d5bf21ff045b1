package run

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
)

// try acquires the lock without waiting for a running command. It does wait out the last moment of
// an earlier --min-hold, because a schedule with that period starts the next job just then.
func (r *run) try(ctx context.Context) (*redlock.Lock, error) {
	begun, options := time.Now(), r.options()
	deadline := begun.Add(r.lastMoment())
	for {
		lock, err := cli.TryAcquire(ctx, r.locker, r.keys, r.ttl, options...)
		if !errors.Is(err, redlock.ErrHeld) || time.Until(deadline) <= 0 {
			return lock, err
		}
		rest := r.restOfHold(ctx)
		if rest > time.Until(deadline) {
			return nil, err
		}
		select {
		case <-ctx.Done():
			return nil, err
		case <-time.After(rest + 2*time.Millisecond): // the nodes round down
		}
		// The new hold counts from our start, or the delays would add up from run to run.
		r.keptUntil = begun.Add(r.minHold)
		options = append(r.options(), redlock.MinHold(max(time.Millisecond, time.Until(r.keptUntil))))
	}
}

// lastMoment is the part of a hold in which a start counts as the next job. Before it, a start is
// the same job on a machine that is late.
func (r *run) lastMoment() time.Duration {
	if r.scheduled {
		return 0
	}
	return min(time.Second, r.minHold/5)
}

const unknownRest = time.Duration(1<<63 - 1)

// restOfHold returns the time until one permit is free on all keys. That is unknownRest if running
// commands hold them, or if the nodes do not tell.
func (r *run) restOfHold(ctx context.Context) time.Duration {
	rests := make([]time.Duration, r.holders.Permits())
	for _, key := range r.keys {
		states, err := r.locker.InspectPermits(ctx, key, len(rests))
		if err != nil {
			return unknownRest
		}
		for permit, s := range states {
			switch {
			case !s.Held: // it has just expired, or other callers share the votes
				rests[permit] = max(rests[permit], 10*time.Millisecond)
			case cli.IsFinished(s.Token, s.TTL):
				rests[permit] = max(rests[permit], s.TTL)
			default:
				rests[permit] = unknownRest
			}
		}
	}
	return slices.Min(rests)
}
