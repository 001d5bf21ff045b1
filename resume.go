package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Detach ends the handle without freeing its keys, and returns the token for [Locker.Resume]. It returns "" and does
// nothing if the lock is not held: lost, released, detached or zero. It does not wait for the nodes.
//
// The lock's context ends, and Err, Renew and Release return [ErrReleased], so a deferred Release frees nothing. Do, TryDo,
// Lead and nested calls go on as if their function had released the lock. The lock leaves Stats.Holding, but is neither
// counted nor traced as released or lost.
//
// Until Resume, the keys are not renewed, nor restored after a restart, so the next holder may act only once its Resume
// has succeeded. Without a Resume they expire with their TTL, even within MinHold, so the time until Resume must
// be less than [Lock.Validity]. AutoRenew, MinHold and MaxHold end with the handle, so give them to Resume again. Resume
// also says how to take over several keys, permits, readers and fences.
func (k *Lock) Detach() string {
	if k.isZero() || !k.lease.Detach() {
		return ""
	}
	return k.Token()
}

// Resume takes over a lock that is held. token is Lock.Token of the former handle, from this
// process or another, or a copy kept through a restart. Resume swaps it for a fresh token with the
// same owner, and succeeds if a quorum still held it. It never acquires the key anew. So of several
// callers with one token only one gets the lock, and the next Resume needs the new Lock.Token. With
// WithFencing the new handle has the next fence. KeepToken leaves token and fence as they are.
// The example of [Lock.Detach] shows a queue's worker, which must also cope with a token that is used up.
// Resume cannot tell whether the former holder has restored the token too late after a restart; only that handle knows.
//
// Like TryAcquire, Resume waits for the nodes and not for a holder; see the [time limits]. It takes
// the same arguments and options, except Wait, OnWait, Owner and Scheduled. If the lock has several keys, call
// Resume for each. A permit needs the option Permits again, and the token of a reader (see Shared)
// needs KeepToken.
// A node that restarts during the call does not count, because it may have forgotten another holder. Uptimes are
// imprecise, so a new Locker's Resume can fail with ErrNoQuorum in the first two seconds of a node. Call it again then.
//
// The former holder must stop acting before the call, and should call [Lock.Detach]. Otherwise its
// handle ends as lost: at once in this Locker, and in another one at its next renewal or at Until. Until
// then it restores its token on nodes that restart. Its Release does not touch the new lock.
//
// Errors: ErrLost if a quorum no longer holds the token. ErrNoQuorum if too few nodes answered to
// know. If the end of ctx or Close ended the call, the error also wraps ctx's error or ErrClosed.
// After ErrNoQuorum the lock may still be held, and you may call Resume again. A failed call deletes
// no key and shortens no TTL, and puts the former token back as soon as the nodes answer, but the
// key may live for ttl from now on, even one that had no expiry. Without an error the lock was taken
// over, but it may have ended already, for example by Close: its Err tells. If ctx or the nodes failed
// before the key had its new TTL, it keeps a longer one until the next renewal or release.
//
// Renew the new handle with one TTL throughout. If a renewal with a short TTL times out, it may still arrive, so later
// renewals cannot extend the validity by more than that TTL.
//
// [time limits]: https://github.com/redlock-go/redlock/blob/main/docs/use.md#time-limits
func (l *Locker) Resume(
	ctx context.Context, key, token string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest([]string{key}, ttl, append([]AcquireOption{resuming}, opts...))
	switch {
	case err != nil:
		return nil, err
	case token == "":
		return nil, errors.New("redlock: token is empty")
	case len(token) > keyname.MaxBytes:
		return nil, fmt.Errorf("redlock: token: %s bytes long; a token has at most %s",
			keyname.Grouped(len(token)), keyname.Grouped(keyname.MaxBytes))
	case q.waitSet:
		return nil, errors.New("redlock: Wait: Resume does not wait")
	case q.onWait != nil:
		return nil, errors.New("redlock: OnWait: Resume does not wait")
	case q.ownerSet:
		return nil, errors.New("redlock: Owner: it is part of the token")
	case wire.IsReleased(token) && !q.keepToken:
		return nil, fmt.Errorf("redlock: resume %s: %w: it was released, and only %v keeps its key",
			keyname.Quote(key), ErrLost, phrase.MinHold)
	}
	if err := q.checkResumable(token); err != nil {
		return nil, err
	}
	if !l.enter() {
		return nil, l.requestError(&q, q.notAsked(lease.OpResume, ErrClosed))
	}
	defer l.nodes.Leave()
	l.nodes.Pulse.Hold()
	defer l.nodes.Pulse.LetGo()
	if err := ctx.Err(); err != nil {
		return nil, l.requestError(&q, q.notAsked(lease.OpResume, err))
	}
	token = strings.Clone(token)
	q.owner = cmp.Or(wire.OwnerOf(token), q.owner)
	begin := l.nodes.Now()
	contact := l.nodes.AwaitContact(ctx, guard.Request{}, begin, q.ttl)
	k, failure := l.takeOver(ctx, &q, token, begin)
	if failure != nil {
		again, err := l.awaitVoters(ctx, guard.Request{}, contact, failure)
		failure = failure.WithCause(err)
		if again {
			k, failure = l.takeOver(ctx, &q, token, begin)
		}
	}
	if failure != nil {
		return nil, l.requestError(&q, failure.After(l.nodes.Now().Since(begin)))
	}
	return k, nil
}

// takeOver swaps the token, with a fresh one for each round. It goes on for a node timeout while
// connections break, or other callers with this token may have split the votes.
func (l *Locker) takeOver(ctx context.Context, q *request, token string, begin clock.Instant) (*Lock, *lease.Failure) {
	permit, failure := l.findPermit(ctx, q, token)
	if failure != nil {
		return nil, failure
	}
	timeout := l.nodes.TimeoutFor(q.ttl)
	end := l.nodes.Deadline(l.nodes.Now(), timeout)
	for n := 0; ; n++ {
		k := l.newLock(ctx, q, []int{permit}, begin)
		from := lease.Takeover{Token: token, KeepToken: q.keepToken, GateFirst: n == 0 && !q.keepToken}
		grants, failure := k.lease.Swap(ctx, from)
		if failure == nil {
			failure = k.lease.Begin(ctx, grants, l.cfg.drift.Until(begin, q.ttl))
		}
		if failure == nil {
			k.lease.EndFormer()
			if grants.Outlast {
				// This may shorten the TTL, so the lock was taken over even if it ends meanwhile: after an
				// error the former holder would go on.
				_ = k.renew(ctx, q.ttl, 0)
			}
			return k, nil
		}
		k.lease.SwapBack()

		switch {
		case l.nodes.Left(end) <= 0:
			return nil, failure
		case failure.Transient:
			continue
		case q.keepToken || !mayHaveRivals(failure):
			return nil, failure
		}
		trip := min(max(failure.Elapsed, time.Millisecond), timeout/8)
		jitter := l.nodes.Chance.Float64("")
		_ = l.nodes.Sleep(ctx, trip+waiting.Backoff(2*trip, timeout/4, n, jitter)) // the next round notices an end
	}
}

// mayHaveRivals reports whether other callers with the same token may have split the votes of a swap.
func mayHaveRivals(f *lease.Failure) bool {
	return f.Cause == nil && f.Has(lease.ErrOtherToken) && (f.Tally.Granted > 0 || f.Has(round.ErrNotHeard))
}

// findPermit returns the number of the permit that has the token. If a quorum answers and none has, it
// returns 0, and the swap finds the lock lost.
func (l *Locker) findPermit(ctx context.Context, q *request, token string) (int, *lease.Failure) {
	if q.permits == 1 {
		return 0, nil
	}
	hasToken := func(r nodeset.Readings) bool {
		return slices.ContainsFunc(r.ByNode, func(r wire.Reading) bool { return r.Token == token })
	}
	names := wire.PermitNames(l.cfg.prefix+q.keys[0], q.permits)
	permits, err := l.nodes.Inspect(ctx, names, l.nodes.TimeoutFor(q.ttl),
		func(permits []nodeset.Readings, latest int) bool { return hasToken(permits[latest]) })
	if err != nil {
		return 0, q.notAsked(lease.OpResume, err)
	}
	if i := slices.IndexFunc(permits, hasToken); i >= 0 {
		return i, nil
	}
	for _, readings := range permits {
		if failure := l.shortfall(readings); failure != nil {
			return 0, failure.AsPartOf(lease.OpResume, q.ttl)
		}
	}
	return 0, nil
}
