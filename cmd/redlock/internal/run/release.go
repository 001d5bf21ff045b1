package run

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// release releases the lock of a command that has ended with status. --min-hold keeps the key for its
// time. By default, a failed command frees the key at once: a second try must find it free. Each step
// that waits for the nodes runs through await, which may abandon it.
func (r *run) release(lock *redlock.Lock, status int, await func(step func() error) error) error {
	frees := r.scheduled && status != 0
	err := await(func() error {
		if frees {
			return r.free(lock)
		}
		return lock.Release(context.Background())
	})
	leavesHold := !frees && time.Until(r.keptUntil) > 0
	if !leavesHold || errors.Is(err, redlock.ErrLost) {
		if err == nil {
			r.note("%s: released after %v", r.named(r.Keys...), cli.Rounded(time.Since(r.granted)))
		}
		return err
	}
	if err != nil {
		if r.scheduled || errors.Is(err, errNotConfirmed) {
			return err
		}
		if await(func() error { return r.awaitHold(lock) }) != nil {
			return fmt.Errorf("%w; --min-hold is not confirmed, so another machine may repeat the job", err)
		}
	}
	if !r.scheduled {
		r.linger = r.nodes.Timeout()
	}
	r.note("%s: %s", r.named(r.Keys...), cli.Ended(time.Until(r.keptUntil)))
	return nil
}

// provesLoss reports whether the error of a release shows that the keys were gone within their
// validity, of which so much is left. A last renewal may have found that out first.
func provesLoss(released error, left time.Duration) bool {
	if !errors.Is(released, redlock.ErrLost) {
		return false
	}
	round, ok := errors.AsType[*redlock.QuorumError](released)
	foundByRelease := ok && round.Op == "release"
	return foundByRelease || left > 0
}

const (
	holdPatience = 20 * time.Second // how long a finished job waits for a quorum to store its hold
	holdPoll     = 50 * time.Millisecond
)

// awaitHold keeps this process alive until the Locker has delivered the hold to a quorum, because
// nothing would deliver it afterwards. Close sends it to the other nodes.
func (r *run) awaitHold(lock *redlock.Lock) error {
	ctx, cancel := context.WithTimeout(context.Background(), min(holdPatience, time.Until(r.keptUntil)))
	defer cancel()
	for r.nodesWithHold(ctx, lock) <= len(r.nodes.Nodes)/2 {
		if !clock.Sleep(ctx, holdPoll) {
			return errNotConfirmed
		}
	}
	return nil
}

// nodesWithHold looks at the first key only, since a node stores all of them or none.
func (r *run) nodesWithHold(ctx context.Context, lock *redlock.Lock) (n int) {
	states, err := r.locker.InspectPermits(ctx, lock.Key(), lock.Permit()+1)
	if err != nil {
		return 0
	}
	token := wire.Released(lock.Owner(), lock.Token())
	for _, node := range states[lock.Permit()].Nodes {
		if node.Token == token {
			n++
		}
	}
	return n
}

// free releases the lock and its keys, --min-hold or not.
func (r *run) free(lock *redlock.Lock) error {
	ctx := context.Background()
	err := lock.Release(ctx)
	if err != nil || r.minHold == 0 {
		return err
	}
	token := wire.Released(lock.Owner(), lock.Token())
	for _, key := range lock.Keys() {
		again, err := r.locker.Resume(ctx, key, token, r.TTL, redlock.KeepToken(), redlock.Permits(r.Permits()))
		if err == nil { // or its time is over
			_ = again.Release(ctx)
		}
	}
	return nil
}
