package redlockgocron

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// under runs fn with a ctx that ends with the lock, and adds a loss of the lock to its error.
func under(ctx context.Context, lock *redlock.Lock, ttl time.Duration, fn func(ctx context.Context) error) error {
	ctx, cancel := lock.Context(ctx)
	defer cancel()
	err := fn(ctx)
	if lost := findLoss(ctx, lock, ttl); lost != nil && !errors.Is(err, lost) {
		err = errors.Join(err, lost)
	}
	if errors.Is(err, redlock.ErrLost) {
		return &lossError{err}
	}
	return err
}

// findLoss returns an error if the lock was lost before the call. It asks the nodes with a renewal,
// because the release comes after gocron has reported the run, and gocron discards its error.
func findLoss(ctx context.Context, lock *redlock.Lock, ttl time.Duration) error {
	if err := lock.Err(); errors.Is(err, redlock.ErrLost) {
		return err
	}
	until := lock.Until()
	err := dropin.RenewOnce(context.WithoutCancel(ctx), lock, ttl) // further tries would hold up a shutdown
	if !errors.Is(err, redlock.ErrLost) {
		return nil
	}
	// An expiry or a Close during the renewal came after the work.
	if errors.Is(err, redlock.ErrClosed) || !time.Now().Before(until) {
		return nil
	}
	return err
}

// lossError matches no class of redlock but [redlock.ErrLost], because the others would say that the job did not
// run. It has no Unwrap, which [errors.Is] would follow to them.
type lossError struct{ error }

func (e *lossError) As(target any) bool { return errors.As(e.error, target) }

func (e *lossError) Is(target error) bool {
	switch target {
	case redlock.ErrNotAcquired, redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrReleased:
		return false
	}
	return errors.Is(e.error, target)
}
