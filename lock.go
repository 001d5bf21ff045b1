package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Lock is the handle of one grant. It starts held and ends once, as lost or as released. A new
// grant is a new handle. All methods are safe for concurrent use. A zero or nil Lock was never
// held: its methods return zero values, or ErrReleased.
type Lock struct {
	claim
	locker *Locker
	owner  string
	given  *[]string // the keys in the order of the call, if they were not sorted

	// life ends with the lock, and its cause is the result of Err. Before the lock begins, life
	// only has the caller's values.
	life context.Context
	end  context.CancelCauseFunc

	// Guarded by claim.mu.
	until    clock.Instant
	timer    *time.Timer
	places   []*waiting.Line // the places at the heads of lines; the lock keeps them
	renewal  *round          // in flight; nil otherwise
	auto     autoRenewal
	maxHold  time.Duration // 0 without MaxHold
	fence    int64         // 0 without WithFencing; set before the lock begins
	failed   *QuorumError  // of the last renewal; nil if it succeeded
	decided  chan struct{} // closed when the renewal in flight is decided; nil if nobody waits for that
	released bool          // Release was called
	kept     bool          // … within MinHold, so the keys stay
	shared   bool          // with KeepToken; set before the lock begins

	unanswered int32 // gates that have not answered the release
	woke       bool  // one of them woke somebody

	queued int32 // place in the queue of renewals, from 1; 0 if it is not there. It belongs to Locker.renewals
}

// Key returns the key as you gave it to the acquire.
func (k *Lock) Key() string {
	if k.isZero() {
		return ""
	}
	if k.given != nil {
		return (*k.given)[0]
	}
	return k.nameOf(0)
}

// nameOf returns a key without the prefix.
func (k *Lock) nameOf(i int) string { return k.keys[i].(string)[len(k.locker.cfg.prefix):] }

// Keys returns all keys of the lock, in the order given.
func (k *Lock) Keys() []string {
	if k.isZero() {
		return nil
	}
	if k.given != nil {
		return slices.Clone(*k.given)
	}
	names := make([]string, len(k.keys))
	for i := range names {
		names[i] = k.nameOf(i)
	}
	return names
}

// Token returns the exact value stored on the nodes: owner/random. It proves ownership to the
// nodes. It does not increase, so it cannot serve as a fence.
func (k *Lock) Token() string {
	if k.isZero() {
		return ""
	}
	return k.token.(string)
}

// Owner returns the owner part of the token.
func (k *Lock) Owner() string {
	if k.isZero() {
		return ""
	}
	return k.owner
}

// Until returns the last instant at which the holder may act. Each successful renewal moves it. A
// failed renewal may move it to an earlier instant (see Renew). After the end of the lock it does
// not change. To decide whether to act, ask Err or Validity. Do not compare Until with the time:
// Go's clock may stand still while the machine is suspended.
func (k *Lock) Until() time.Time {
	if k.isZero() {
		return time.Time{}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.until.Time()
}

// Validity returns the time left until Until, and 0 once the lock is lost or released. It is never
// negative. It is a local reading without I/O. It does not protect a holder that is paused right
// after the call.
func (k *Lock) Validity() time.Duration {
	if k.isZero() {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.life.Err() != nil {
		return 0
	}
	return max(0, k.until.Left(k.clock()))
}

// Nodes returns how many nodes are known to hold the token now. Normally that is at least a quorum.
// Right after an acquire it is often no more, because the answers of the other nodes are still to
// come. Later it is fewer than all if a node was down at the acquire, or did not answer the last
// renewal. It is 0 once the lock is lost or released.
func (k *Lock) Nodes() int {
	if k.isZero() {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.life.Err() != nil {
		return 0
	}
	return k.holders()
}

// Done returns a channel that is closed when the lock is lost or released. A timer closes it at
// Until at the latest. If the machine was suspended, the timer may be late. Err, Validity and Renew
// notice the loss at once.
func (k *Lock) Done() <-chan struct{} {
	if k.isZero() {
		return neverHeld.Done()
	}
	return k.life.Done()
}

// Err returns nil while the lock is held. Then it returns an error that wraps ErrLost or
// ErrReleased and gives the reason. If the lock was lost because its renewals failed, the error
// also wraps the *QuorumError of the last one. After Until, Err never returns nil, even if Done is
// a moment late.
func (k *Lock) Err() error {
	if k.isZero() {
		return errNoLock
	}
	k.mu.Lock()
	k.checkTime(k.clock())
	k.mu.Unlock()
	return context.Cause(k.life)
}

// Context returns a child of parent that ends with the lock. Its context.Cause then wraps ErrLost
// or ErrReleased. Call cancel when you are done with it.
func (k *Lock) Context(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	life := neverHeld
	if !k.isZero() {
		life = k.life
	}
	if life.Err() != nil {
		cancel(context.Cause(life))
	}
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	return ctx, func() {
		stop()
		cancel(context.Canceled)
	}
}

// neverHeld is the life of a Lock that was never acquired. It ended with errNoLock.
var (
	errNoLock = fmt.Errorf("redlock: a Lock that was never acquired: %w", ErrReleased)
	neverHeld = func() context.Context {
		ctx, cancel := context.WithCancelCause(context.Background())
		cancel(errNoLock)
		return ctx
	}()
)

func (k *Lock) isZero() bool { return k == nil || k.locker == nil }

// start begins the life of the lock. The caller holds k.mu.
func (k *Lock) start(now clock.Instant) {
	k.life, k.end = context.WithCancelCause(k.life)
	k.timer = time.AfterFunc(k.alarm(now), k.tick)
}

// alarm returns the time until the next event: the end of the validity, or a due renewal. The
// caller holds k.mu.
func (k *Lock) alarm(now clock.Instant) time.Duration {
	next := k.until
	if k.auto.on && !k.auto.final && k.renewal == nil && !k.auto.waits {
		next = clock.Earlier(next, k.auto.next)
	}
	return max(0, next.Left(now))
}

// tick runs when the timer fires: the validity is over, or a renewal is due.
func (k *Lock) tick() {
	now := k.clock()
	k.mu.Lock()
	k.checkTime(now)
	r := k.dueRenewal(now)
	if !k.ended {
		k.timer.Reset(k.alarm(now))
	}
	k.mu.Unlock()
	k.launch(r)
}

// checkTime ends the lock if its validity is over. The caller holds k.mu.
func (k *Lock) checkTime(now clock.Instant) {
	if k.ended || !k.until.Over(now) {
		return
	}
	why := "its validity ran out"
	grain := time.Millisecond // of times on the wire
	if k.maxHold > 0 && k.holdEnd().Since(k.until) <= k.drift.allowance(k.ttl)+grain {
		why = fmt.Sprintf("its MaxHold of %v is over", k.maxHold)
	}
	k.finish(&endedError{lock: k, class: ErrLost, why: why, cause: k.failed})
}

// holdEnd is the end of MaxHold.
func (k *Lock) holdEnd() clock.Instant { return k.begun.Add(k.maxHold) }

// finish ends the lock, once. It sends nothing: Release frees the keys, or they expire after the
// TTL. The caller holds k.mu.
func (k *Lock) finish(cause error) {
	if k.ended || k.end == nil { // the latter was among the held locks only while its votes were checked
		return
	}
	k.ended = true
	k.timer.Stop()
	k.leaveQueue()
	k.end(cause)
	if !k.kept {
		k.locker.forget(k)
	}
	if errors.Is(cause, ErrLost) {
		k.observer.lockLost(k, cause)
		k.abandonLines()
	}
	if k.renewal != nil {
		tell := k.renewal.decide(lost, cause) // a caller of Renew learns why
		context.AfterFunc(k.life, tell)       // at once, but not under the lock
	}
}

// abandonLines gives up the places in the lines without waking other processes. The caller holds
// k.mu.
func (k *Lock) abandonLines() {
	if places := k.places; len(places) > 0 {
		k.places = nil
		k.locker.lines.Abandon(places)
	}
}

// endedError is the reason why a lock ended. Its text is built only when somebody reads it.
type endedError struct {
	lock  *Lock
	class error
	why   string
	cause *QuorumError // of the last renewal, if that failed
}

func (e *endedError) Error() string {
	text := fmt.Sprintf("redlock: %s: %v", keyname.List(e.lock.Keys()), e.class)
	if e.why != "" {
		text += ": " + e.why
	}
	if e.cause != nil {
		text += "; the last renewal failed: " + strings.TrimPrefix(e.cause.Error(), "redlock: ")
	}
	return text
}

func (e *endedError) Unwrap() error {
	if e.cause == nil {
		return e.class
	}
	return errors.Join(e.class, e.cause)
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
// Errors: ErrLost if the lock was lost before, or if its token was gone on a quorum. Your work may
// have overlapped with the work of another holder. ErrNoQuorum if too few nodes confirmed. The lock
// is released all the same; on the other nodes the key lives on for its TTL at most. ErrReleased
// from the second call on.
func (k *Lock) Release(ctx context.Context) error {
	if k.isZero() {
		return errNoLock
	}
	now := k.clock()
	if k.shared {
		k.locker.endFormer(k.token)
	}
	err := k.release(now)
	if !errors.Is(err, ErrReleased) {
		k.observer.releaseDone(ctx, ReleaseInfo{
			Key: k.Key(), Held: now.Since(k.begun), Elapsed: k.clock().Since(now), Err: err,
		})
	}
	return err
}

func (k *Lock) release(now clock.Instant) error {
	k.mu.Lock()
	if k.released {
		k.mu.Unlock()
		return fmt.Errorf("redlock: release %s: %w", keyname.List(k.Keys()), ErrReleased)
	}
	k.released = true
	k.checkTime(now)
	rest := k.begun.Add(k.minHold).Left(now)
	if k.ended {
		rest = 0 // others may hold the key, and its rest would be in their way
	}
	k.kept, k.freed = rest > 0, rest <= 0
	k.finish(&endedError{lock: k, class: ErrReleased})
	ended, overrun := context.Cause(k.life), now.Since(k.until)
	k.releaseFormer(now)
	r := k.newRelease(now, rest)
	timeout := k.locker.nodeTimeout(k.ttl)
	heed := k.heedGates(now)
	k.mu.Unlock()

	r.launch()
	if len(k.keys) > 1 && rest <= 0 {
		k.locker.wakeNext(k.keys, heed)
	}
	r.await(context.Background(), timeout)
	k.standUpAfter(r.took, timeout)
	switch {
	case errors.Is(ended, ErrLost) && overrun > 0:
		return fmt.Errorf("%w; released %v after its validity", ended, clock.Rounded(overrun))
	case errors.Is(ended, ErrLost):
		return ended // a renewal found the loss early
	case r.verdict == won:
		return nil
	}
	failure := r.failure(k.Keys())
	if errors.Is(failure, ErrLost) { // nobody has noticed it before
		k.stopKeeping()
		k.observer.lockLost(k, failure)
	}
	return failure
}

// newRelease makes the round of Release. With MinHold it leaves the keys on the nodes for the rest
// of that time. The caller holds k.mu.
//
// The lock gives up its places in the lines when the gate has answered. Before that, the next
// caller cannot know whether others wait. It must not reach the gate before the woken waiter.
func (k *Lock) newRelease(now clock.Instant, rest time.Duration) *round {
	if rest > 0 {
		k.abandonLines() // the next caller finds the keys taken
		ttl := wholeMillis(rest + k.drift.allowance(rest) + time.Millisecond)
		k.keep(rest)
		args := k.script(k.releasedToken(), k.token, ttl, wire.Resets, "")
		return k.prepare(&round{op: keepOp, args: args, start: now, ttl: ttl, gate: noGate})
	}
	r := &round{op: releaseOp, start: now, gate: noGate}
	k.unanswered = int32(len(k.keys))
	if len(k.keys) > 1 { // wakeNext asks their gates
		return k.prepare(r)
	}
	gate := k.gate(k.keys[0], now)
	r.gate = int32(gate)
	if len(k.places) > 0 {
		r.parting = &parting{freed: func(a answer) func() { return k.freedAtGate(k.keys[0].(string), a.woke, now) }}
		if k.places[0].Release(gate) {
			r.parting.channel = k.locker.channel
		}
	}
	return k.prepare(r)
}
