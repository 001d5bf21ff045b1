package redlock

import (
	"context"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/wire"
)

// Lock is the handle of one grant. It starts held and ends once, as lost, released or detached. A new
// grant is a new handle. All methods are safe for concurrent use. A zero or nil Lock was never
// held: its methods return zero values, or ErrReleased.
type Lock struct {
	locker *Locker
	lease  lease.Lease
}

// newLock makes a lock with a fresh token. It is not held yet.
func (l *Locker) newLock(ctx context.Context, q *request, permits []int, start clock.Instant) *Lock {
	k := &Lock{locker: l}
	k.lease.Init(ctx, l.leases, q.terms(), permits, start)
	return k
}

// Key returns the key as you gave it to the acquire.
func (k *Lock) Key() string { return k.state().Key() }

// String returns the Key, so that printing a lock neither shows its token nor races with its renewal.
func (k *Lock) String() string { return k.Key() }

// GoString does the same for %#v, with which tests report their failures.
func (k *Lock) GoString() string { return fmt.Sprintf("redlock.Lock(%q)", k.Key()) }

// Keys returns all keys of the lock, in the order given.
func (k *Lock) Keys() []string {
	if k.isZero() {
		return nil
	}
	return k.lease.Keys()
}

// Token returns the exact value stored on the nodes: owner/random, followed by .shared for a reader.
// It proves ownership to the nodes. It does not increase, so it cannot serve as a fence.
func (k *Lock) Token() string { return k.state().Token() }

// Owner returns the owner part of the token.
func (k *Lock) Owner() string {
	return wire.OwnerOf(k.Token())
}

// Permit returns the number of the permit that this lock holds, and 0 without Permits. No other holder
// of the key has this number at the same time, so it can serve as the number of a worker or shard.
func (k *Lock) Permit() int { return k.state().Permit() }

// Until returns the last instant at which the holder may act. Each successful renewal moves it. A
// failed renewal (see Renew), or a failover to a server that refuses writes, may move it to an earlier instant.
// After the end of the lock it does not change. To decide whether to act, ask Err or Validity. Do not compare
// Until with the time: Go's clock may stand still while the machine is suspended.
func (k *Lock) Until() time.Time { return k.state().Until().Time() }

// Validity returns the time left until Until, and 0 once the lock is lost or released. It is never
// negative. It is a local reading without I/O. It does not protect a holder that is paused right
// after the call.
func (k *Lock) Validity() time.Duration { return k.state().Validity() }

// Nodes returns how many nodes are known to hold the token now. Normally that is at least a quorum.
// Right after an acquire it is often no more, because the answers of the other nodes are still to
// come. Later it is fewer than all if a node was down at the acquire, or did not answer the last
// renewal. It is 0 once the lock is lost or released.
func (k *Lock) Nodes() int { return k.state().Holders() }

// Done returns a channel that is closed when the lock is lost or released. A timer closes it at
// Until at the latest. If the machine was suspended, the timer may be late. Err, Validity and Renew
// notice the loss at once.
func (k *Lock) Done() <-chan struct{} { return k.state().Context().Done() }

// Err returns nil while the lock is held. Then it returns an error that wraps ErrLost or
// ErrReleased and gives the reason. If the lock was lost because its renewals failed, errors.As
// finds the *QuorumError of the last one. After Until, Err never returns nil, even if Done is
// a moment late.
func (k *Lock) Err() error {
	if k.isZero() {
		return errNoLock
	}
	return k.lease.Err()
}

// Context returns a child of parent that ends with the lock. Its context.Cause then wraps ErrLost
// or ErrReleased. Call cancel when you are done with it.
func (k *Lock) Context(parent context.Context) (context.Context, context.CancelFunc) {
	if wire.IsReader(k.Token()) {
		parent = k.enclose(parent, &acquireConfig{shared: true})
	}
	ctx, cancel := context.WithCancelCause(parent)
	life := k.state().Context()
	if life.Err() != nil {
		cancel(context.Cause(life))
	}
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	return ctx, func() {
		stop()
		cancel(context.Canceled)
	}
}

// state returns the lease to read from, which a zero or nil Lock has too.
func (k *Lock) state() *lease.Lease {
	if k.isZero() {
		return neverHeld
	}
	return &k.lease
}

// neverHeld is the lease of a Lock that was never acquired. It ended with errNoLock.
var (
	errNoLock = fmt.Errorf("redlock: a Lock that was never acquired: %w", ErrReleased)
	neverHeld = lease.NeverHeld(errNoLock)
)

func (k *Lock) isZero() bool { return k == nil || k.locker == nil }
