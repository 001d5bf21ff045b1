package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
)

// runOnce runs job for at most limit, unless another instance has begun it within hold.
func runOnce(ctx context.Context, locker *redlock.Locker, key string, hold, limit time.Duration,
	job func(context.Context, *redlock.Lock) error,
) (err error) {
	var holder string
	for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Second) {
		err = locker.TryDo(ctx, key, 20*time.Second, job, redlock.MinHold(hold), redlock.MaxHold(limit))
		if errors.Is(err, redlock.ErrNoQuorum) {
			continue
		}
		if !errors.Is(err, redlock.ErrHeld) {
			return err
		}
		switch state, failure := locker.Inspect(ctx, key); {
		case failure != nil:
			err = failure
		case state.Shared:
			err = errors.New("readers hold the key")
		case state.Held && state.TTL > 0 && state.Token == holder:
			return nil // seen twice, so it is a run and not an attempt that timed out
		default:
			holder = state.Token
		}
	}
	return fmt.Errorf("%s may have run nowhere: %w", key, err)
}
