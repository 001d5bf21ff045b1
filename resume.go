package redlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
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
// and options, except Wait and Owner. If the lock has several keys, call Resume for each of them.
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
	k, failure := l.takeOver(ctx, q, token)
	if failure != nil {
		return nil, failure
	}
	l.endFormer(k.former)
	k.mu.Lock()
	outlasts := k.outlasts
	k.mu.Unlock()
	if outlasts {
		// This may shorten the key's life. So the lock was taken over, even if it ends meanwhile: after
		// an error the former holder would go on.
		_ = k.Renew(ctx, q.ttl)
	}
	return k, nil
}

func (l *Locker) notResumed(q request, cause error) error {
	e := l.notAsked(q, ErrNoQuorum, cause)
	e.Op = resumeOp.name
	return e
}

// takeOver asks the gate first, so that one of several callers with this token is ahead. But the
// token may be missing just there. So after a refusal, or a tie, it asks all nodes a moment later.
func (l *Locker) takeOver(ctx context.Context, q request, token string) (*Lock, *QuorumError) {
	begin, timeout := l.clock(), l.nodeTimeout(q.ttl)
	gate := l.gateAmong(l.cfg.prefix+q.keys[0], begin, true)
	if q.keepToken || len(l.nodes) == 1 || !l.nodes[gate].isIntroduced() {
		gate = noGate
	}
	for n := 0; ; n++ {
		k := l.newHeir(ctx, q, token, begin)
		r := k.decide(ctx, k.newResumption(q, gate), q)
		if r.verdict == won {
			return k, nil
		}
		failure := r.failure(k.Keys()).after(l.clock().Since(begin), nil)
		rivals := !q.keepToken && failure.has(errOtherToken) && (failure.Granted > 0 || failure.has(errUnheard))
		again := failure.has(errUnasked) || failure.entry.wasRefused() || rivals && failure.Elapsed < timeout
		if failure.cause != nil || !again {
			return nil, failure
		}
		trip := min(max(r.took, time.Millisecond), timeout/8)
		pauseFor(ctx, trip+waiting.Backoff(2*trip, timeout/4, n, rand.Float64()))
		gate = noGate
	}
}

// newHeir makes the lock that will follow the one with this token.
func (l *Locker) newHeir(ctx context.Context, q request, token string, begin clock.Instant) *Lock {
	q.owner = cmp.Or(ownerOf(token), q.owner)
	k := l.newLock(q, begin)
	k.life = l.observer.lifeFor(ctx)
	k.past = cmp.Or(l.cfg.maxTTL, maxTTL) // the TTL of the former holder is unknown
	if !q.keepToken {
		k.former = token
		return k
	}
	k.token, k.owner, k.shared = token, ownerOf(token), true
	for i := range k.spots {
		k.spots[i].place = maybe
	}
	return k
}

func (k *Lock) newResumption(q request, gate int) *round {
	fence := ""
	if k.locker.cfg.fencing {
		fence = "0" // read the numbers and raise none
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	r := &round{
		op: resumeOp, args: k.renewArgs(resumeOp, q.ttl, fence),
		start: k.clock(), ttl: q.ttl, gate: int32(gate), settle: k.acquired,
	}
	if gate != noGate {
		r.entry = &entry{args: r.args}
	}
	return k.prepare(r)
}

// swapBack ends a failed Resume. Every node that may have the new token, now or by a late command,
// is owed the former one. The caller holds k.mu.
func (k *Lock) swapBack(now clock.Instant) {
	k.ended = true
	if k.former == nil {
		return
	}
	args := k.script(k.former, k.token, time.Millisecond, wire.Extends, "")
	for i, s := range k.spots {
		if s.place != absent || s.late > 0 {
			k.owe(i, remote.Debt{Args: args, Late: true, Expires: k.outlived(now)})
		}
	}
}

// endFormer ends the handle with a token that another one has swapped or released, if it belongs to this Locker.
func (l *Locker) endFormer(token any) {
	l.mu.Lock()
	k := l.held[token]
	l.mu.Unlock()
	if k != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.finish(&endedError{lock: k, class: ErrLost, why: "Resume has taken it over"})
	}
}

// releaseFormer deletes the former token on the nodes that may have missed the swap. The caller
// holds k.mu.
func (k *Lock) releaseFormer(now clock.Instant) {
	for i, s := range k.spots {
		if k.former != nil && s.place != present {
			k.nodes[i].Owe(remote.Debt{Key: k.keys[0], Token: k.former, Expires: k.outlived(now)})
		}
	}
}

// ownerOf returns the owner in a token of this library, or "" for other values.
func ownerOf(token string) string {
	i := strings.LastIndexByte(token, '/')
	if i < 0 || len(token)-i-1 != randomLength || strings.ContainsFunc(token[i+1:], notBase64URL) {
		return ""
	}
	return token[:i]
}

func notBase64URL(r rune) bool {
	return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_')
}
