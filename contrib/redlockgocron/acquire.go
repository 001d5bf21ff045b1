package redlockgocron

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

const (
	// retryLimit bounds the retries. They also end after a quarter of minHold, so that a retry still meets the hold of
	// its tick.
	retryLimit = 10 * time.Second
	retryPause = 250 * time.Millisecond

	// settleTime is how long after an outage a holder proves nothing. A node may execute an attempt that has
	// timed out, and its token then looks like a running job until redlock deletes it, two node timeouts later.
	settleTime = time.Second
)

// acquire gets the lock of a tick. It returns [redlock.ErrHeld] only after it has seen a writer hold the key.
func (l *Locker) acquire(ctx context.Context, key string) (*redlock.Lock, error) {
	begun := time.Now()
	retries, cancel := context.WithDeadline(ctx, begun.Add(min(retryLimit, l.minHold/4)))
	defer cancel()

	var settled time.Time
	lock, err := l.locker.TryAcquire(ctx, key, l.ttl, l.options(0)...)
	for {
		switch {
		case errors.Is(err, redlock.ErrNoQuorum):
			settled = time.Now().Add(settleTime)
		case errors.Is(err, redlock.ErrHeld):
			doubt := l.doubt(ctx, key, settled)
			if doubt == nil {
				return nil, err
			}
			err = fmt.Errorf("redlockgocron: job %q: %w, and may have run nowhere: %w", key, redlock.ErrNotAcquired, doubt)
		default:
			return lock, err
		}

		select {
		case <-time.After(retryPause):
		case <-retries.Done():
			return nil, err
		}
		previous := err
		lock, err = l.locker.TryAcquire(retries, key, l.ttl, l.options(time.Since(begun))...)
		if err != nil && retries.Err() != nil {
			return nil, previous // an attempt that was cut off does not tell the reason
		}
	}
}

// options returns the options of an attempt. The hold counts from the first attempt, so that retries do not
// push its end into the next tick.
func (l *Locker) options(sinceFirst time.Duration) []redlock.AcquireOption {
	options := []redlock.AcquireOption{redlock.AutoRenew()}
	if l.minHold > 0 {
		options = append(options, redlock.MinHold(l.minHold-sinceFirst))
	}
	if l.maxHold != 0 {
		options = append(options, redlock.MaxHold(l.maxHold))
	}
	return options
}

// doubt is called after a refusal. It returns nil if a run of the job holds the key, and otherwise why that is not
// certain.
func (l *Locker) doubt(ctx context.Context, key string, settled time.Time) error {
	recovering := time.Now().Before(settled)
	state, err := l.locker.Inspect(ctx, key)
	switch {
	case err != nil:
		return fmt.Errorf("cannot tell who holds its key: %w", err)
	case state.Shared:
		return errors.New("readers hold its key; give the job a name that nothing else locks")
	case !state.Held:
		return errors.New("its key was taken, but no holder was found; check whether it ran")
	case state.TTL < 0:
		return errors.New("its key has a value without an expiry; delete that, or give the job another name")
	case recovering:
		return errors.New("an attempt that timed out may hold its key; check whether it ran")
	}
	return nil
}
