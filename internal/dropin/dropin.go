// Package dropin gives contrib/redsync what it needs to behave like redsync, and what no other caller should use.
// contrib/redlockgocron uses it to tell a first wait for young nodes from an outage, and the two exporters of metrics use it
// to read the held locks. The command shares RenewOnce.
// Package redlock sets the variables when it is initialized. Because it imports this package, its types appear here
// as any.
//
// A released adapter may be built with any later library, so nothing here may be changed or removed.
package dropin

import (
	"context"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/wire"
)

var (
	// ThroughClients returns a redlock.Option for New. All commands go through the clients, and so through their
	// hooks. The node timeout is timeout, and refuses no TTL. A round on a single node may take the whole TTL.
	ThroughClients func(timeout time.Duration) any

	// Limit returns a redlock.AcquireOption that ends each attempt after d, including the first contact.
	Limit func(d time.Duration) any

	// Spent returns a redlock.AcquireOption for an acquire that continues a call which has already taken d. The time for which
	// it may wait for young nodes is that much shorter, and its errors advise no option of the library.
	Spent func(d time.Duration) any

	// PauseLeft returns how much longer the restart guard left no quorum when an acquire failed with err. It returns 0 for
	// any other error.
	PauseLeft func(err error) time.Duration

	// WaitsOut reports whether the reason that OnWait was given is a pause of the restart guard for which a TryAcquire
	// would wait too.
	WaitsOut func(reason error) bool

	// IsFinal reports whether an acquire has failed because the Locker refuses its clients, so that no further try can succeed.
	IsFinal func(err error) bool

	// Value returns a redlock.AcquireOption that stores value in place of a fresh token, at the cost of a second
	// round trip. With Resume and KeepToken it only marks the token as such a value. A later lock may have the same
	// one, so its release is sent once at most, and is never owed.
	Value func(value string) any

	// Release deletes key on the nodes of a *redlock.Locker where it holds value, like the Release of a lock with
	// this TTL.
	Release func(ctx context.Context, locker any, key, value string, ttl time.Duration, mayRepeat bool) error

	// RenewOnce is the Renew of a *redlock.Lock without further tries, for a caller that can do without the renewal.
	RenewOnce func(ctx context.Context, lock any, ttl time.Duration) error

	// LeaveLine stops the callers of a Locker from queueing behind its *redlock.Lock, which stays held.
	LeaveLine func(lock any)

	// HadGap reports whether a *redlock.Lock that has ended was restored too late after a restart. The nodes may then
	// have its value, although another client has had the lock meanwhile. It returns false for a nil Lock.
	HadGap func(lock any) bool

	// OldestAges returns the Age of the oldest lock that a *redlock.Locker holds with Lead, and of the oldest other one. It does
	// not go through the locks. The Locker must not be zero.
	OldestAges func(locker any) (leader, other time.Duration)

	// EachHeld calls visit for each lock that HeldLocks would return. The Locker must not be zero.
	EachHeld func(locker any, visit func(key string, age time.Duration, leads bool))
)

// IsToken reports whether a value has the shape of a token that a Locker has drawn.
func IsToken(value string) bool { return wire.OwnerOf(value) != "" }

// IsTaken reports whether the Err of a redlock.NodeError means that the key has another value.
func IsTaken(err error) bool { return errors.Is(err, lease.ErrOtherToken) }

// IsMissing reports whether the Err of a redlock.NodeError means that the key does not exist.
func IsMissing(err error) bool { return errors.Is(err, lease.ErrMissing) }

// IsOpen reports whether the Err of a redlock.NodeError means that the call ended without that node.
func IsOpen(err error) bool {
	return errors.Is(err, round.ErrNotHeard) || errors.Is(err, round.ErrNotAsked)
}
