package redlock

import (
	"cmp"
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
	ttl, err := k.cfg.checkTTL(ttl)
	if err != nil {
		return err
	}
	if err := k.takeTurn(ctx); err != nil {
		return err
	}
	info := k.renew(ctx, ttl)
	k.observer.renewalDone(ctx, info)
	return info.Err
}

// takeTurn waits until no other renewal is running. Two of them could reach the nodes in different
// orders, and the lock would trust the longer TTL.
func (k *Lock) takeTurn(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	for {
		k.checkTime(k.clock())
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("redlock: renew %s: %w", keyname.List(k.Keys()), ctx.Err())
		case k.stage != holding:
			return k.ended
		case !k.renewal.running:
			k.leaveQueue()
			k.renewal.running = true
			return nil
		case k.renewal.over == nil:
			k.renewal.over = make(chan struct{})
		}
		over := k.renewal.over
		k.mu.Unlock()
		select {
		case <-over:
		case <-ctx.Done():
		}
		k.mu.Lock()
	}
}

// renew makes rounds until one is won, or lost for a reason of the nodes. The caller has the turn, and
// renew ends it.
func (k *Lock) renew(ctx context.Context, ttl time.Duration) RenewalInfo {
	begin := k.clock()
	by := k.deadline(begin, k.nodeTimeout(ttl))
	var r *round
	for n := 0; n == 0 || r.repeats(by) && n <= 2*len(k.nodes); n++ { // a node may refuse to be healed
		r = k.newRenewal(ttl)
		r.run(ctx, by)
		k.conclude(r)
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	now, s := k.clock(), &k.renewal
	info := RenewalInfo{Key: k.Key(), Elapsed: now.Since(begin), Until: k.until.Time(), Nodes: k.holders()}
	if r.won() {
		s.failures, s.failed = 0, nil
	} else {
		delay := waiting.Backoff(k.cfg.backoffBase, k.cfg.backoffMax, s.failures, rand.Float64())
		s.next = now.Add(min(delay, max(time.Millisecond, k.until.Left(now)/4))) // there must be time for more
		s.failures, s.failed = s.failures+1, r.failure(k.Keys()).after(info.Elapsed, nil)
		info.Err = s.failed
	}
	if s.over != nil {
		close(s.over)
	}
	s.running, s.over = false, nil
	k.setTimer(now)
	return info
}

// newRenewal makes a round of a renewal. The nodes must not keep the key beyond MaxHold, so the last
// renewal before it has a shorter TTL.
func (k *Lock) newRenewal(ttl time.Duration) *round {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.clock() // before the first send
	if k.maxHold > 0 {
		ttl = min(ttl, max(minTTL, wholeMillis(k.holdEnd().Left(now))))
	}
	cmd, mode := renewCmd, wire.Extends
	if ttl < k.longest {
		cmd, mode = shortenCmd, wire.Resets
	}
	k.checkTime(now)
	r := k.newRound(cmd, k.script(k.value, k.former, ttl, mode), now, ttl)
	if k.stage != holding {
		r.cancel(k.ended)
		return r
	}
	k.longest, k.renewal.final = max(k.longest, ttl), false
	k.until = clock.Earlier(k.until, k.drift.until(now, ttl)) // the nodes may have a shorter TTL before they answer
	k.setTimer(now)
	return r
}

// conclude applies a closed round of a renewal to the lock, or gives it the cause why it does not count.
func (k *Lock) conclude(r *round) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.clock()
	k.checkTime(now) // a verdict after until is too late
	k.checkGaps(r.won())
	if k.life.Err() != nil { // Close may not have come to this lock yet
		k.beginClose()
		r.cause = cmp.Or(k.ended, ErrClosed)
		return
	}
	switch {
	case k.stage != holding:
		r.cause = cmp.Or(r.cause, k.ended)
		return
	case r.tally.blocked():
		k.end(dropped, r.failure(k.Keys()))
		return
	case r.won() && !r.stands(now):
		r.cause = errVotesEnded
	case r.won():
		ttl := k.promised(r)
		k.until = clock.Later(k.until, k.drift.until(r.start, ttl)) // an earlier quorum keeps its promise too
		if k.maxHold > 0 {
			k.until = clock.Earlier(k.until, k.holdEnd())
			k.renewal.final = wholeMillis(k.holdEnd().Left(r.start)) <= ttl
		}
		k.planRenewal(r.start, min(k.ttl, ttl))
	}
	r.healMissing()
}

// promised returns how long a quorum keeps the key after a won renewal: the quorum-th longest promise
// of the nodes that granted it. The caller holds k.mu.
func (k *Lock) promised(r *round) time.Duration {
	promises := make([]time.Duration, 0, 9) // on the stack
	for i, p := range k.on {
		if r.calls[i].vote == granted {
			promises = append(promises, p.promise(r.ttl))
		}
	}
	slices.Sort(promises)
	return promises[len(promises)-k.quorum]
}

// planRenewal sets the time of the next automatic renewal, after a round has set the TTL. The
// caller holds k.mu.
func (k *Lock) planRenewal(start clock.Instant, ttl time.Duration) {
	k.renewal.next = start.Add(renewalDelay(k.drift.until(start, ttl).Since(start), rand.Float64()))
}

func (k *Lock) isDue(now clock.Instant) bool {
	return k.stage == holding && k.renewal.isPlanned() && k.renewal.next.Over(now)
}

// tick runs when the timer fires: the validity is over, or a renewal is due. If too many renewals are
// in flight, the pacer calls renewItself later.
func (k *Lock) tick() {
	k.mu.Lock()
	now, admitted := k.clock(), false
	if k.checkTime(now); k.isDue(now) {
		k.renewal.queued, admitted = true, k.locker.renewals.Enter(k, k.until)
	}
	k.setTimer(now)
	k.mu.Unlock()
	if admitted {
		k.renewItself()
	}
}

// renewItself is an automatic renewal that the pacer has admitted. After a longer renewal by hand, it
// keeps what is left of that.
func (k *Lock) renewItself() {
	if k.locker.enter() { // so that Close waits for it
		defer k.locker.leave()
	}
	k.mu.Lock()
	now := k.clock()
	k.leaveQueue()
	k.checkTime(now)
	due, late, ttl := k.isDue(now), now.Since(k.renewal.next), max(k.ttl, k.drift.ttlFor(k.until.Left(now)))
	k.renewal.running = k.renewal.running || due
	k.mu.Unlock()
	if !due { // it has ended, or a renewal by hand came first
		k.locker.renewals.Done(pacer.Ending{})
		return
	}
	ctx := k.values
	info := k.renew(ctx, ttl)
	k.locker.renewals.Done(pacer.Ending{
		Start: now, Elapsed: info.Elapsed, Timeout: k.nodeTimeout(ttl),
		Won: info.Err == nil, Failed: info.Err != nil && k.Err() == nil,
	})
	info.Late = late
	k.observer.renewalDone(ctx, info)
}
