package redlock

import (
	"context"
	_ "embed"
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/nodeset"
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
// too, and gives a validity in the same way. A holder also heals nodes that lack its key by storing it again,
// but that never counts as a vote.
//
// The packages below do each step, and deal with replies that are late or lost, and with restarts. To check them,
// read round.Tally (the count), and in package lease accept (too late?) and applyRenewal (the new validity).

//go:embed scripts.lua
var scriptsLua string

var scripts = wire.MakeScripts(scriptsLua)

// TryAcquire locks key for ttl if nobody holds it. It does not wait for a holder. Normally it
// returns after one round trip, as soon as a quorum has voted. It waits for the nodes no longer
// than the node timeout or ttl/4, whichever is shorter. In rare cases it needs a second round of
// the same length: if the fences on the nodes differ, or if a connection broke after its node had
// voted. The end of ctx ends the call at once.
//
// Several callers may ask for a free key at the same moment and share the votes. Then the call
// settles the tie before it returns. One of the callers gets the key, unless nodes do not answer in
// time. That takes a few round trips, and three node timeouts more at most. If somebody really
// holds the key, the call costs one more round trip, and only if the first attempt got a vote.
//
// During the first contact with the nodes, the call waits for them longer: seven node timeouts
// or ttl/2 at most. Time does not count while this process is stopped or starved. If the call fails,
// its keys on the nodes are deleted in the background.
//
// If all nodes have just started together, the call waits for the rest of their first two seconds
// (see GuardAuto). Only ctx and Close end that sooner.
//
// ttl is the life of the key on the nodes: 10 ms to 366 days, rounded down to whole milliseconds.
// The holder's validity is ttl − elapsed − drift. A second acquire of a held key is refused, even
// for the holder; only Do and TryDo can be Reentrant.
//
// Errors: ErrHeld or ErrNoQuorum, both ErrNotAcquired, with the nodes' answers in a *QuorumError.
// If the end of ctx or Close ended the call, the error also wraps ctx's error or ErrClosed. If that
// happened before any node was asked, its class is only ErrNotAcquired. If an argument is out of
// range, the error names it and nothing is sent. Keys that end in ":redlock-fence" or
// ":redlock-waiters" are refused, because redlock uses such names itself.
func (l *Locker) TryAcquire(ctx context.Context, key string, ttl time.Duration, opts ...AcquireOption) (*Lock, error) {
	return l.TryAcquireAll(ctx, []string{key}, ttl, opts...)
}

// TryAcquireAll is TryAcquire for several keys as one lock. Each node gives all of the keys or
// none. They are renewed, fenced, lost and released together. A lock has at most 1,000 keys, of 1
// MiB each and 8 MiB together. Empty keys and duplicates are refused by name. On servers in cluster
// mode the keys must share a slot.
func (l *Locker) TryAcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(keys, ttl, opts)
	if err != nil {
		return nil, err
	}
	return l.try(ctx, &q)
}

// try is TryAcquireAll for a request.
func (l *Locker) try(ctx context.Context, q *request) (*Lock, error) {
	if err := q.checkTry(); err != nil {
		return nil, err
	}
	q.outer = l.outerReader(ctx, q)
	k, failure := l.attempt(ctx, q, approach{via: lease.Route{Gate: lease.NoGate}, persists: always})
	if failure != nil && failure.IsTie() {
		k, failure = l.settleTie(ctx, q, failure, l.nodes.Now().Add(-failure.Elapsed))
	}
	if failure != nil {
		return nil, l.requestError(q, failure)
	}
	return k, nil
}

// runRound takes the four steps of an acquire. start was read before anything is sent, so no node can have
// started the TTL earlier. via matters only for waiting, ties and permits, which ask one node before the others.
func (l *Locker) runRound(
	ctx context.Context, q *request, via lease.Route, start clock.Instant, by *nodeset.Deadline,
) (*Lock, *lease.Failure) {
	// 1. A fresh token, so that neither late commands nor the rollback can touch another round's key.
	k := l.newLock(ctx, q, via.Permits, start)

	// 2. SET key token NX PX ttl on all nodes, until a majority has stored it or cannot any more.
	grants, failure := k.lease.Set(ctx, via, by)
	if failure == nil && q.value != nil {
		return l.beginWithValue(ctx, q, k, via, start)
	}

	// 3. The lock ends at start + ttl − drift. Begin fails if that has passed.
	if failure == nil {
		until := l.cfg.drift.Until(start, q.ttl)
		failure = k.lease.Begin(ctx, grants, until)
	}

	// 4. Roll back, also on nodes that have not answered: they may have stored the token all the same.
	if failure != nil {
		k.lease.Undo(via)
		return nil, failure
	}
	return k, nil
}

// attempt finds out whether the keys are free, and takes them if so. If nodes cannot vote yet because they are
// connecting or have just started, it waits for them and asks once more.
func (l *Locker) attempt(ctx context.Context, q *request, a approach) (*Lock, *lease.Failure) {
	if err := ctx.Err(); err != nil {
		return nil, q.notAsked(err)
	}
	if !l.enter() {
		return nil, q.notAsked(ErrClosed)
	}
	defer l.nodes.Leave()

	begin := l.nodes.Now()
	contact := l.nodes.AwaitContact(ctx, q.forGuard(), begin, q.contactTTL())
	k, failure := l.take(ctx, q, a)
	if failure != nil && l.awaitVoters(ctx, q.forGuard(), contact, failure) {
		k, failure = l.take(ctx, q, a)
	}
	elapsed := l.nodes.Now().Latency(begin)
	if failure != nil {
		failure.Elapsed = elapsed
		failure.QuorumIn = l.nodes.QuorumIn(q.forGuard())
	}
	l.attemptDone(ctx, q, elapsed, failure)
	return k, failure
}

// take takes the keys. A caller that waits, or has a choice of permits, must first find out whose turn it is.
func (l *Locker) take(ctx context.Context, q *request, a approach) (*Lock, *lease.Failure) {
	switch {
	case q.shared:
		return l.join(ctx, q, a)
	case q.permits == 1 && a.via.List == nil:
		return l.runRounds(ctx, q, a.via)
	}
	return l.search(ctx, q, a)
}

// runRounds repeats runRound for up to a node timeout while it fails for transient reasons, such as a broken
// connection.
func (l *Locker) runRounds(ctx context.Context, q *request, via lease.Route) (*Lock, *lease.Failure) {
	start := l.nodes.Now()
	by := l.nodes.Deadline(start, l.timeoutOf(q))
	var tie *lease.Failure
	for {
		k, failure := l.runRound(ctx, q, via, start, &by)
		if failure == nil {
			return k, nil
		}
		if failure.IsTie() {
			tie = failure
		}
		if !failure.Transient || l.nodes.Left(by) <= 0 {
			if tie != nil && !failure.Denied && failure.Cause == nil {
				return nil, tie // a repeated round may have had too little time to show it
			}
			return nil, failure
		}
		start = l.nodes.Now()
		via.AtOnce = true // the gate has had its turn
	}
}

// Renew resets the TTL of the lock to ttl, counted from now, on every node that holds the token. It
// returns nil if a quorum still held it. Nodes that lost the key get it back one round trip later.
//
// Until is then start + ttl − drift, where start is the first send of this renewal. Until is
// earlier if a previous renewal with a shorter TTL was cut off and may still arrive. Renew first
// waits for renewals in flight, one after the other, and then for the votes. Each takes at most the
// node timeout. If nodes have restarted, or connections broke, it asks again within
// that time. The end of ctx ends the call.
//
// Errors: ErrLost if the validity is over (nothing is sent), or if a quorum no longer holds the
// token (the lock ends at once). ErrReleased after Release. ErrNoQuorum if too few nodes answered,
// or if ctx ended while Renew waited for the votes; the error then wraps ctx's error too. If ctx
// ended before that, the error wraps only ctx's error, and nothing is sent.
//
// After ErrNoQuorum or ctx's error, the lock stays held until Until, and you may call Renew again.
// A failed renewal never moves Until later. A shorter ttl moves Until earlier at once, because the
// nodes may have it before they answer.
//
// ttl is rounded down to milliseconds and has the limits of TryAcquire. MaxHold shortens it.
func (k *Lock) Renew(ctx context.Context, ttl time.Duration) error {
	if k.isZero() {
		return errNoLock
	}
	ttl, err := k.locker.cfg.checkTTL(ttl)
	if err != nil {
		return err
	}
	return k.lease.Renew(ctx, ttl)
}

// Release ends the lock. The handle is released locally and at once. Then Release deletes the token
// on all nodes that may have it. On each node the deletion comes after all earlier commands for the
// token. Release returns when a quorum has confirmed, and after the node timeout at the latest.
// Unreachable nodes get the deletion later, or let the key expire. With MinHold the keys stay for
// the rest of that time.
//
// Release ignores the end of ctx: a cancelled caller must not leave its keys behind. So "defer
// lock.Release(ctx)" is always safe.
//
// Errors: ErrLost if the lock was lost before, or if its token was gone on a quorum before Until.
// Your work may have overlapped with the work of another holder. ErrNoQuorum if too few nodes
// confirmed. The lock is released all the same; on the other nodes the key lives on for its TTL at
// most, or for the rest of MinHold. ErrReleased from the second call on.
func (k *Lock) Release(ctx context.Context) error {
	if k.isZero() {
		return errNoLock
	}
	l := k.locker
	now := l.nodes.Now()
	err := k.lease.Release(ctx, now)
	if !errors.Is(err, ErrReleased) {
		l.observer.releaseDone(ctx, ReleaseInfo{
			Key: k.Key(), Held: now.Latency(k.lease.Start()), Elapsed: l.nodes.Now().Latency(now), Err: err,
		})
	}
	return err
}
