package redlock

import (
	"context"
	_ "embed"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// This file is the Redlock algorithm.
//
// To acquire a key (runRound has these four steps, and is the place to start reading):
//
//  1. Read the clock, and draw a token that was never used before.
//  2. Send SET key token NX PX ttl to all nodes at once, and wait until a majority has stored it (quorum.go).
//  3. The lock is valid for ttl − elapsed time − drift (drift.go). If nothing is left, the attempt has failed.
//  4. After a failure, roll back: delete the token on every node that may have it.
//
// Renew and Release run a script on all nodes (scripts.lua). It extends or deletes the key only if that still
// holds the token, so a client that has lost its lock cannot touch the next holder's. A renewal needs a majority
// too, and gives a validity in the same way. A holder also heals nodes that lack its key by storing it again.
// Such a node votes from the next round on, so healing cannot win a round that was lost. Nodes that restart
// are healed without waiting for a renewal (internal/lock/lease/gap.go).
//
// The packages below do each step, and deal with replies that are late or lost, and with restarts. To check them,
// read round.Tally (the count), and in package lease Begin (too late?) and applyRenewal (the new validity).

//go:embed scripts.lua
var scriptsLua string

var scripts = wire.MakeScripts(scriptsLua)

// TryAcquire locks key for ttl if nobody holds it. It does not wait for a holder, and normally returns after one round
// trip; see the [time limits]. A new Locker waits for servers that have just started; see [GuardAuto]. If ctx is cancelled,
// the call returns immediately. Of several callers that ask for a free key at
// the same moment, one gets it, unless nodes do not answer in time. A second acquire of a held key is refused, even for
// the holder; only [Locker.Do] and [Locker.TryDo] can be [Reentrant].
//
// ttl is how long the nodes keep the key: 10 ms to 366 days, rounded down to whole milliseconds. The holder's validity
// is ttl − elapsed − drift.
//
// Errors: [ErrHeld] or [ErrNoQuorum], both [ErrNotAcquired], with the nodes' answers in a [*QuorumError]. The keys of
// the failed call are deleted in the background. If ctx or Close ended the call, the error also wraps ctx's error or
// [ErrClosed]; before any node was asked, its class is only ErrNotAcquired. An invalid argument is named in the error,
// and nothing is sent. That includes keys that end in ":redlock-fence" or ":redlock-waiters", which redlock uses itself.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) TryAcquire(ctx context.Context, key string, ttl time.Duration, opts ...AcquireOption) (*Lock, error) {
	return l.TryAcquireAll(ctx, []string{key}, ttl, opts...)
}

// Acquire locks key for ttl like [Locker.TryAcquire], but waits while another client holds it.
//
// It waits until ctx's deadline. If ctx has none, it waits for the limit of [WithWait], so a missing deadline does not
// block forever. The option [Wait] sets the limit for one call; if ctx has a deadline too, the earlier of the two counts.
// An attempt that is under way at the limit is finished; see the [time limits]. If ctx is cancelled, the call returns
// immediately.
//
// Callers get the key in order of arrival, within and across processes and however far they are from the nodes, about
// one round trip after it is free. A waiter can be [overtaken], mainly by a first attempt in the moment of a release.
// If a wake-up gets lost, waiters find the free key by polling. Other libraries send no wake-ups, so their locks are
// polled every 10 to 100 ms. If the holder belongs to the same Locker and its key was deleted by hand, the Locker notices
// that, ends the holder's lock, and lets the waiter in.
//
// The errors are those of TryAcquire, with the reason of the last attempt and the Elapsed of the whole call. If ctx ended
// the waiting, the error also wraps ctx's error. If other callers of this Locker came first, or only the node with the
// waiting list has refused, the error is [ErrHeld] too, unless too few nodes are known to work.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
// [overtaken]: https://github.com/redlock-go/redlock/blob/main/docs/limits.md#waiting
func (l *Locker) Acquire(ctx context.Context, key string, ttl time.Duration, opts ...AcquireOption) (*Lock, error) {
	return l.AcquireAll(ctx, []string{key}, ttl, opts...)
}

// TryAcquireAll is TryAcquire for several keys as one lock. Each node gives all of the keys or
// none. They are renewed, fenced, lost and released together. A lock has at most 1,000 keys, of 1
// MiB each and 8 MiB together. Empty keys and duplicates are refused by name. On servers in cluster
// mode the keys must share a slot.
func (l *Locker) TryAcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(slices.Clone(keys), ttl, opts)
	if err != nil {
		return nil, err
	}
	return l.try(ctx, &q)
}

// AcquireAll is Acquire for several keys as one lock, like TryAcquireAll. It takes all keys at once
// or none, and holds none while it waits. So calls with the same keys in different orders never
// deadlock.
//
// It waits for the first key that is not free, and does not keep other callers from the free keys.
// So callers with fewer keys may overtake it for as long as one of its keys is always taken.
func (l *Locker) AcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(slices.Clone(keys), ttl, opts)
	if err != nil {
		return nil, err
	}
	return l.await(ctx, &q)
}

// runRound takes the four steps of an acquire. start was read before anything is sent, so no node can have
// started the TTL earlier. by is the time that the nodes have to answer. For a plain acquire, via is the zero value;
// waiters ask one node before the others. attempt.go leads here from TryAcquire, and wait.go from Acquire.
func (l *Locker) runRound(
	ctx context.Context, q *request, via lease.Route, start clock.Instant, by *nodeset.Deadline,
) (*Lock, *lease.Failure) {
	// 1. newLock draws a fresh token, so that neither late commands nor the rollback can touch another round's key.
	k := l.newLock(ctx, q, via.Permits, start)

	// 2. SET key token NX PX ttl on all nodes, until a majority has stored it or cannot any more.
	grants, failure := k.lease.Acquire(ctx, via, by)
	if failure == nil && q.began != nil {
		failure = l.refuseLateStart(q, grants) // for scheduled jobs
	}

	// 3. The lock ends at start + ttl − drift. Begin fails if that has passed.
	if failure == nil {
		until := l.cfg.drift.Until(start, q.ttl)
		failure = k.lease.Begin(ctx, grants, until)
	}

	// 4. Roll back, also on nodes that have not answered: they may have stored the token all the same.
	if failure != nil {
		l.noteFailedAttempt(k, q)
		k.lease.Rollback(via)
		return nil, failure
	}
	return k, nil
}

// Renew resets the TTL of the lock to ttl, counted from now, on every node that holds the token. It returns nil if a
// quorum still held it, and ends with ctx or its [time limits]. Nodes that lost the key get it back one round trip later.
// ttl has the limits of [Locker.TryAcquire], and [MaxHold] shortens it.
//
// If too many nodes are silent or fail, Renew tries again, so that a short stall costs no lock. It does so for at most 3 s, a quarter of
// [Lock.Validity] and a quarter of ttl, and not at all if the lock's previous renewal has failed. If any Renew of the Locker has
// failed in the last 3 s, the 3 s count from the start of that series of failures.
//
// [Lock.Until] is then start + ttl − drift, where start is when the successful try was sent. It is earlier if a previous
// renewal with a shorter TTL was cut off and may still arrive. A failed renewal never moves Until later, but a shorter ttl
// moves it earlier immediately, because the nodes may have it before they answer.
//
// Errors: [ErrLost] if the validity is over (nothing is sent), or if a quorum no longer holds the token (the lock ends).
// [ErrReleased] after Release. [ErrNoQuorum] if too few nodes answered; it wraps ctx's error if that ended the wait for
// the votes. If ctx ended before, the error wraps only that, and nothing is sent. After ErrNoQuorum or ctx's error, the
// lock stays held until Until, and you may call Renew again.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (k *Lock) Renew(ctx context.Context, ttl time.Duration) error {
	return k.renew(ctx, ttl, lease.MaxPatience)
}

// renew is Renew with another limit than 3 s. With a patience of 0, it tries once.
func (k *Lock) renew(ctx context.Context, ttl, patience time.Duration) error {
	if k.isZero() {
		return errNoLock
	}
	ttl, err := k.locker.cfg.checkTTL(ttl)
	if err != nil {
		return err
	}
	return k.lease.Renew(ctx, ttl, patience)
}

// Release ends the lock immediately, and then deletes the token on all nodes that may have it, after all earlier
// commands for the token. It returns when a quorum has confirmed, or at its [time limits]. Unreachable nodes get the
// deletion later, or let the key expire. With [MinHold] the keys stay for the rest of that time.
//
// The next holder can start before Release returns. So first finish whatever needs the lock: commit the
// transaction, and delete this handle from any map in which the next holder stores its own.
//
// Release ignores the end of ctx, because a cancelled caller must not leave its keys behind. So "defer
// lock.Release(ctx)" is always safe.
//
// Errors: [ErrLost] if the lock was lost before, or if its token was gone on a quorum before Until; your work may have
// overlapped with that of another holder. [ErrNoQuorum] if too few nodes confirmed; the lock is released all the same, and on
// the other nodes the key stays for its TTL at most, or for the rest of MinHold. [ErrReleased] from the second call on.
//
// A result of nil does not prove that you were the only holder. If a failover, an eviction or a DEL has removed the key, Release
// may miss that another client has held it, so use fences if a late write would do harm. In a failover, Release can also return
// ErrLost for a lock that was not lost. Check the work then, as after any loss.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (k *Lock) Release(ctx context.Context) error {
	if k.isZero() {
		return errNoLock
	}
	l := k.locker
	now := l.nodes.Now()
	err := k.lease.Release(ctx, now)
	l.nodes.Pulse.Rest()
	if !errors.Is(err, ErrReleased) {
		if err != nil {
			l.noteFailedRelease(k)
		}
		l.observer.releaseDone(ctx, ReleaseInfo{
			Key: k.Key(), Held: now.Latency(k.lease.Start()), Elapsed: l.nodes.Now().Latency(now), Err: err,
		})
	}
	return err
}
