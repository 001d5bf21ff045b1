package redlock

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/pacer"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Renew resets the TTL of the lock to ttl, counted from now, on every node that holds the token. It
// restores the token on nodes that lost the key. It returns nil if a quorum still held the token.
//
// Until is then start + ttl − drift, where start is the first send of this renewal. Until is
// earlier if a previous renewal with a shorter TTL was cut off and may still arrive. Renew first
// waits for renewals in flight, one after the other, and then for the votes. Each takes at most the
// node timeout. If nodes have restarted, or connections broke after their votes, it asks again, for
// one more node timeout at most. The end of ctx ends the call.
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
	for limit := k.clock().Add(k.locker.nodeTimeout(ttl)); ; {
		r, err := k.beginRenewal(ctx, ttl, limit)
		if err != nil {
			return err
		}
		r.launch()
		r.await(ctx, k.locker.nodeTimeout(r.ttl))
		if r.verdict == won {
			return nil
		}
		if !r.repeats {
			return r.failure(k.Keys())
		}
	}
}

// beginRenewal returns a round to launch, once no other renewal is in flight. Two renewals in
// flight could reach the nodes in different orders, and the lock would trust the longer TTL.
func (k *Lock) beginRenewal(ctx context.Context, ttl time.Duration, limit clock.Instant) (*round, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, fmt.Errorf("redlock: renew %s: %w", keyname.List(k.Keys()), err)
		}
		r, free, err := k.tryRenewal(ctx, ttl, limit)
		if err != nil || r != nil {
			return r, err
		}
		select {
		case <-free:
		case <-ctx.Done():
		}
	}
}

// tryRenewal returns a renewal to launch. If another one is in flight, it returns a channel that is
// closed at its verdict.
func (k *Lock) tryRenewal(
	ctx context.Context, ttl time.Duration, limit clock.Instant,
) (r *round, free <-chan struct{}, err error) {
	now := k.clock()
	k.mu.Lock()
	defer k.mu.Unlock()
	k.checkTime(now)
	switch {
	case k.ended:
		return nil, nil, context.Cause(k.life)
	case k.renewal != nil:
		if k.decided == nil {
			k.decided = make(chan struct{})
		}
		return nil, k.decided, nil
	}
	return k.newRenewal(now, ttl, func(r *round) func() { return k.renewed(ctx, r, 0, limit) }), nil, nil
}

// newRenewal makes a renewal round. The nodes must not keep the key beyond MaxHold, so the last
// renewal before it has a shorter TTL. The caller holds k.mu, and launches the round after
// unlocking.
func (k *Lock) newRenewal(now clock.Instant, ttl time.Duration, settle func(*round) func()) *round {
	k.leaveQueue()
	k.auto.final = false
	if k.maxHold > 0 {
		ttl = min(ttl, max(minTTL, wholeMillis(k.holdEnd().Left(now))))
	}
	k.ttl = max(k.ttl, ttl)
	k.renewal = k.prepare(&round{
		op: renewOp, args: k.renewArgs(renewOp, ttl, k.fenceText()), start: now, ttl: ttl, gate: noGate, settle: settle,
	})
	if until := k.drift.until(now, ttl); k.until.Since(until) > 0 { // the nodes may have it before they answer
		k.until = until
		k.timer.Reset(until.Left(now))
	}
	return k.renewal
}

// renewArgs returns the command to set the TTL of the lock's keys. If fence is not "", the command
// also raises smaller fences to it. The caller holds k.mu.
func (k *Lock) renewArgs(op *operation, ttl time.Duration, fence string) []any {
	mode := op.mode
	if mode == wire.Heals && ttl >= max(k.ttl, k.past) {
		// Only MinHold gives a longer life. A copy that arrives after the release must not end it.
		mode = wire.HealsAndExtends
	}
	return k.script(k.token, k.former, ttl, mode, fence)
}

// script returns a call of the renew script for the keys of the lock. If former is not nil, token
// takes its place.
func (k *Lock) script(token, former any, ttl time.Duration, mode wire.Mode, fence string) []any {
	args := wire.RenewArgs(renewScript, k.keys, token, ttl, mode, fence, k.locker.cfg.fenceLife)
	if former != nil {
		args = append(args, former)
	}
	return args
}

// renewed applies the result of a renewal, and returns the function that reports it. Before limit,
// a round that was lost to a restart or a broken connection is repeated instead. The caller holds
// k.mu.
func (k *Lock) renewed(ctx context.Context, r *round, late time.Duration, limit clock.Instant) func() {
	if r.verdict == won && !r.stands() {
		r.verdict, r.cause = lost, errVotesEnded
	}
	k.conclude(r)
	passing := r.cause == errVotesEnded || r.cause == nil && slices.Contains(r.errs, errRestored)
	if now := k.clock(); r.verdict != won && passing && !k.ended && !limit.Over(now) {
		r.repeats, k.auto.next = true, now
		k.timer.Reset(k.alarm(now))
		return nothing
	}
	info := RenewalInfo{Key: k.Key(), Elapsed: r.took, Late: late, Until: k.until.Time(), Nodes: k.holders()}
	if r.verdict != won {
		info.Err = r.failureLocked(k.Keys())
	}
	return func() { k.observer.renewalDone(ctx, info) }
}

func (k *Lock) conclude(r *round) {
	k.renewal = nil
	if k.decided != nil {
		close(k.decided)
		k.decided = nil
	}
	now := k.clock()
	k.checkTime(now) // a verdict after until is too late to count
	k.checkGaps(r.verdict == won)
	if k.ended {
		r.verdict = lost
		if r.cause == nil {
			r.cause = context.Cause(k.life)
		}
		return
	}
	switch {
	case r.verdict == won:
		ttl := k.promised(r)
		// The quorum of an earlier round keeps its promise, too: newRenewal has allowed for a shorter ttl.
		if until := k.drift.until(r.start, ttl); until.Since(k.until) > 0 {
			k.until = until
		}
		if k.maxHold > 0 {
			k.until = clock.Earlier(k.until, k.holdEnd())
		}
		k.auto.failures, k.failed = 0, nil
		k.planRenewal(r.start, min(k.auto.ttl, ttl))
		k.auto.final = k.maxHold > 0 && wholeMillis(k.holdEnd().Left(r.start)) <= ttl
	case r.tally.blocked():
		k.finish(r.failureLocked(k.Keys()))
		return
	default:
		k.failed = r.failureLocked(k.Keys())
		cfg := &k.locker.cfg
		delay := waiting.Backoff(cfg.backoffBase, cfg.backoffMax, k.auto.failures, rand.Float64())
		k.auto.next = now.Add(min(delay, max(time.Millisecond, k.until.Left(now)/4))) // there must be time for more
		k.auto.failures++
	}
	k.timer.Reset(k.alarm(now))
}

// promised returns how long a quorum of nodes keeps the key after a renewal. It is the quorum-th
// longest promise of the nodes that granted the renewal. If a cut-off command with a shorter TTL
// may still reach a node, the node promises only that TTL. The caller holds k.mu.
func (k *Lock) promised(r *round) time.Duration {
	promises := make([]time.Duration, 0, 9) // on the stack
	for i, s := range k.spots {
		if r.calls[i].vote != granted {
			continue
		}
		promise := r.ttl
		if s.cut > 0 {
			promise = min(promise, s.cut)
		}
		promises = append(promises, promise)
	}
	slices.Sort(promises)
	return promises[len(promises)-k.quorum]
}

// autoRenewal is the state of automatic renewals. claim.mu guards all fields but ttl.
type autoRenewal struct {
	on       bool
	ttl      time.Duration
	next     clock.Instant
	failures int  // in a row
	final    bool // the last renewal lasts until the end of MaxHold, to the millisecond
	waits    bool // due, and in the queue of renewals
}

// planRenewal sets the time of the next automatic renewal, after a round has set the TTL. The
// caller holds k.mu.
func (k *Lock) planRenewal(start clock.Instant, ttl time.Duration) {
	k.auto.next = start.Add(renewalDelay(k.drift.until(start, ttl).Since(start), rand.Float64()))
}

func (k *Lock) isDue(now clock.Instant) bool {
	return !k.ended && k.auto.on && !k.auto.final && k.renewal == nil && k.auto.next.Over(now)
}

// dueRenewal returns the automatic renewal to launch now, if one is due. If too many are in flight,
// it returns nil, and the lock waits for its turn while it is valid. The caller holds k.mu.
func (k *Lock) dueRenewal(now clock.Instant) *round {
	if k.auto.waits || !k.isDue(now) {
		return nil
	}
	if !k.locker.renewals.Enter(k, k.until) {
		k.auto.waits = true
		return nil
	}
	return k.automaticRenewal(now)
}

// automaticRenewal makes an automatic renewal. After a longer one by hand, it keeps what is left of
// that. The caller holds k.mu.
func (k *Lock) automaticRenewal(now clock.Instant) *round {
	return k.newRenewal(now, max(k.auto.ttl, k.drift.ttlFor(k.until.Left(now))), k.renewedItself)
}

// renewInTurn launches the automatic renewal of a lock after its wait in the queue.
func (k *Lock) renewInTurn() {
	now := k.clock()
	k.mu.Lock()
	k.leaveQueue() // it may have entered it again meanwhile
	k.checkTime(now)
	var r *round
	if k.isDue(now) { // no manual renewal came first
		r = k.automaticRenewal(now)
	}
	k.mu.Unlock()
	if r == nil {
		k.locker.renewals.Done(pacer.Ending{})
	}
	k.launch(r)
}

// leaveQueue takes the lock out of the queue for automatic renewals. The caller holds k.mu.
func (k *Lock) leaveQueue() {
	if k.auto.waits {
		k.auto.waits = false
		k.locker.renewals.Leave(k)
	}
}

// launch sends an automatic renewal, if there is one.
func (k *Lock) launch(r *round) {
	if r != nil {
		r.launch()
		r.expireAfter(k.locker.nodeTimeout(r.ttl))
	}
}

// renewedItself is called with the verdict of an automatic renewal. The caller holds k.mu.
func (k *Lock) renewedItself(r *round) func() {
	ctx := k.life
	if k.observer.trace.Renewed != nil {
		ctx = context.WithoutCancel(ctx)
	}
	tell := k.renewed(ctx, r, r.start.Since(k.auto.next), k.until)
	e := pacer.Ending{Start: r.start, Elapsed: r.took, Timeout: k.locker.nodeTimeout(r.ttl)}
	e.Won, e.Failed = r.verdict == won, r.verdict != won && !k.ended && !r.repeats
	return func() {
		k.locker.renewals.Done(e)
		tell()
	}
}
