package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/cmd/redlock/internal/cli"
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
	if frees || time.Until(r.keptUntil) <= 0 || errors.Is(err, redlock.ErrLost) {
		if err == nil {
			r.note("%s: released after %v", r.named(r.keys...), cli.Rounded(time.Since(r.granted)))
		}
		return err
	}
	if !r.scheduled && !errors.Is(err, errNotConfirmed) {
		confirmed := err == nil
		if await(func() error { return r.awaitHold(lock, confirmed) }) == nil {
			err = nil
		} else if err != nil {
			return fmt.Errorf("%w; --min-hold is not confirmed, so another machine may repeat the job", err)
		}
	}
	if err == nil {
		r.note("%s: %s", r.named(r.keys...), cli.Finished(time.Until(r.keptUntil)))
	}
	return err
}

// provesLoss reports whether the error of a release shows that the keys were gone within their
// validity, of which so much is left. A last renewal may have found that out first.
func provesLoss(released error, left time.Duration) bool {
	if !errors.Is(released, redlock.ErrLost) {
		return false
	}
	round, ok := errors.AsType[*redlock.QuorumError](released)
	return ok && round.Op == "release" || left > 0
}

const (
	holdPatience = 20 * time.Second // how long a finished job waits for a quorum to store its hold
	holdPoll     = 50 * time.Millisecond
)

// awaitHold keeps this process alive while the Locker delivers the hold, because nothing would deliver
// it afterwards. Once a quorum has confirmed it, the other nodes get one node timeout more.
func (r *run) awaitHold(lock *redlock.Lock, confirmed bool) error {
	all := len(r.nodes.Nodes)
	if !confirmed && !r.awaitStored(lock, all/2+1, holdPatience) {
		return errNotConfirmed
	}
	r.awaitStored(lock, all, cmp.Or(r.nodes.NodeTimeout, cli.DefaultNodeTimeout))
	return nil
}

// awaitStored reports whether so many nodes have the hold, within patience and before the hold ends.
func (r *run) awaitStored(lock *redlock.Lock, nodes int, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), min(patience, time.Until(r.keptUntil)))
	defer cancel()
	for r.nodesWithHold(ctx, lock) < nodes {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(holdPoll):
		}
	}
	return true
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
		again, err := r.locker.Resume(ctx, key, token, r.ttl, redlock.KeepToken(), r.holders.Option())
		if err == nil { // or its time is over
			_ = again.Release(ctx)
		}
	}
	return nil
}
