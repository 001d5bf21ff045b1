package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/keyname"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Resume takes over a lock that is held. token is Lock.Token of the former handle, from this
// process or another, or a copy kept through a restart. Resume swaps it for a fresh token with the
// same owner, and succeeds if a quorum still held it. It never acquires the key anew. So of several
// callers with one token only one gets the lock, and the next Resume needs the new Lock.Token. With
// WithFencing the new handle has the next fence. KeepToken leaves token and fence as they are.
//
// Like TryAcquire, Resume waits for the nodes and not for a holder: normally for two round trips,
// and one more each for a fence and for a key with more than ttl left. It takes the same arguments
// and options, except Wait, OnWait and Owner. If the lock has several keys, call Resume for each.
// A permit needs the option Permits again, and one more round trip to find its number.
// A node that restarts during the call does not count, because it may have forgotten another holder.
// A Locker that meets a node during the call cannot tell this from a start up to two seconds before.
//
// The former holder must stop acting before the call. Its handle ends as lost: at once in this
// Locker, and in another one at its next renewal or at Until. There, release it after the hand-over
// or close its Locker, because until then it restores its token on nodes that restart. Its Release
// does not touch the new lock.
//
// Errors: ErrLost if a quorum no longer holds the token. ErrNoQuorum if too few nodes answered to
// know. If the end of ctx or Close ended the call, the error also wraps ctx's error or ErrClosed.
// After ErrNoQuorum the lock may still be held, and you may call Resume again. A failed call deletes
// no key and shortens no TTL, and puts the former token back as soon as the nodes answer, but the
// key may live for ttl from now on. Without an error the lock was taken over, but it may have ended
// already, for example by Close: its Err tells. If ctx or the nodes failed before the key had its
// new TTL, it keeps a longer one until the next renewal or release.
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
		return nil, fmt.Errorf("redlock: resume %s: %w: it was released, and only MinHold keeps its key",
			keyname.Quote(key), ErrLost)
	}
	if !l.enter() {
		return nil, l.notResumed(q, ErrClosed)
	}
	defer l.leave()
	if err := ctx.Err(); err != nil {
		return nil, l.notResumed(q, err)
	}
	begin := l.clock()
	contact := l.contactDeadline(begin, q.ttl)
	unmet := l.meet(ctx, guard.Lease{}, l.quorum, contact)
	k, failure := l.takeOver(ctx, &q, token, begin)
	if failure != nil && l.awaitVotes(ctx, guard.Lease{}, unmet, contact, failure) {
		k, failure = l.takeOver(ctx, &q, token, begin)
	}
	if failure != nil {
		return nil, failure.after(l.clock().Since(begin), nil)
	}
	return k, nil
}

func (l *Locker) notResumed(q request, cause error) *QuorumError {
	e := l.notAsked(&q, ErrNoQuorum, cause)
	e.Op = opResume
	return e
}

// takeOver swaps the token, with a fresh one for each round. It goes on for a node timeout while
// connections break, or other callers with this token may have shared the votes.
func (l *Locker) takeOver(ctx context.Context, q *request, token string, begin clock.Instant) (*Lock, *QuorumError) {
	timeout := l.nodeTimeout(q.ttl)
	permit, failure := l.findPermit(ctx, q, token)
	if failure != nil {
		return nil, failure
	}
	for n, end := 0, l.deadline(l.clock(), timeout); ; n++ {
		k := l.newHeir(ctx, q, permit, token, begin)
		first := k.swap(ctx, n == 0 && !q.keepToken)
		r := k.establish(ctx, first, resumeCmd)
		if r.won() {
			if !q.keepToken {
				l.endOthers(k, token, "Resume has taken it over")
			}
			if first.outlasts {
				// This may shorten the TTL, so the lock was taken over even if it ends meanwhile: after an
				// error the former holder would go on.
				_ = k.Renew(ctx, q.ttl)
			}
			return k, nil
		}
		k.swapBack()
		if r.repeats(end) {
			continue
		}
		failure := r.failure(k.Keys())
		rivals := !q.keepToken && failure.has(errOtherToken) && (failure.Granted > 0 || failure.has(errUnheard))
		if !rivals || failure.cause != nil || l.left(end) <= 0 {
			return nil, failure
		}
		trip := min(max(failure.Elapsed, time.Millisecond), timeout/8)
		_ = l.pause(ctx, trip+waiting.Backoff(2*trip, timeout/4, n, rand.Float64())) // the next round notices an end
	}
}

// findPermit returns the number of the permit that has the token. If a quorum answers and none has, it
// returns 0, and the swap finds the lock lost.
func (l *Locker) findPermit(ctx context.Context, q *request, token string) (int, *QuorumError) {
	if q.permits == 1 {
		return 0, nil
	}
	has := func(s sighting) bool {
		return slices.ContainsFunc(s.readings, func(r wire.Reading) bool { return r.Token == token })
	}
	seen, err := l.look(ctx, permitNames(l.cfg.prefix+q.keys[0], q.permits), l.nodeTimeout(q.ttl),
		func(seen []sighting, latest int) bool { return has(seen[latest]) })
	if err != nil {
		return 0, l.notResumed(*q, err)
	}
	if i := slices.IndexFunc(seen, has); i >= 0 {
		return i, nil
	}
	for _, s := range seen {
		if failure := l.shortfall(q.keys[0], s.readings); failure != nil {
			failure.Op, failure.TTL = opResume, q.ttl
			return 0, failure
		}
	}
	return 0, nil
}

// newHeir makes the lock that will follow the one with this token.
func (l *Locker) newHeir(ctx context.Context, q *request, permit int, token string, begin clock.Instant) *Lock {
	q.owner = cmp.Or(ownerOf(token), q.owner)
	k := l.newLock(ctx, q, []int{permit}, begin)
	k.longest = cmp.Or(l.cfg.maxTTL, maxTTL) // the TTL of the former holder is unknown
	if !q.keepToken {
		k.former = token
		return k
	}
	k.value, k.shared = token, true
	for i := range k.on {
		k.on[i].place = maybe
	}
	return k
}

// swap runs the first round of Resume. With gated it asks the gate first, so that one of several callers
// with this token is ahead. The token may be missing just there, so a refusal only delays the others.
func (k *Lock) swap(ctx context.Context, gated bool) *round {
	timeout := k.nodeTimeout(k.ttl)
	r := k.newRound(resumeCmd, k.script(k.value, k.former, k.ttl, wire.Extends), k.clock(), k.ttl)
	if gated && len(k.nodes) > 1 {
		r.gate = k.metGate(k.keys[0], r.start)
		if !r.askGate(ctx, k.deadline(r.start, timeout/4)) {
			_ = k.pause(ctx, 2*k.clock().Since(r.start)) // the round notices an end
		}
	}
	r.run(ctx, k.deadline(k.clock(), timeout))
	return r
}

// swapBack ends a failed Resume. Every node that may have the new token is owed the former one.
func (k *Lock) swapBack() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stage = dropped
	k.withdraw()
	for i, p := range k.on {
		if k.former != nil && p.mayHold() {
			args := k.script(k.former, k.value, time.Millisecond, wire.Extends)
			k.nodes[i].Owe(remote.Debt{Key: k.keys[0], Token: k.value, Args: args, Late: true, Expires: k.expiry()})
		}
	}
}
