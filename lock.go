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
	token
	locker  *Locker
	given   *[]string       // the keys in the order of the call, if they were not sorted
	ttl     time.Duration   // of the acquire
	maxHold time.Duration   // 0 without MaxHold
	values  context.Context // of the caller, for Trace; it never ends

	// Guarded by token.mu.
	ended   error     // the result of Err
	watched *lifetime // nil until Done or Context is called
	timer   *time.Timer
	places  []*waiting.Place // at the heads of this process's lines, so that it does not compete with itself
	renewal renewalState

	lostBefore error           // a loss that only the release has found
	shutdown   <-chan struct{} // of the ctx of Do, TryDo or Lead; nil for other locks
}

// lifetime is a context that ends with a lock.
type lifetime struct {
	context.Context
	cancel context.CancelCauseFunc
}

// renewalState is what a lock knows of its renewals.
type renewalState struct {
	auto     bool          // with AutoRenew; it does not change
	final    bool          // the last one lasts until the end of MaxHold
	queued   bool          // an automatic one is due, and waits for the pacer
	running  bool          // renewals of one lock do not overlap
	place    int32         // in the pacer's queue; it belongs to the pacer
	failures int           // in a row
	next     clock.Instant // when the next automatic one is due
	failed   *QuorumError  // of the last one; nil if it succeeded
	over     chan struct{} // closed when the running one ends; nil if no caller waits for that
}

// newLock makes a lock with a fresh token. It has not begun. Its keys are those of all the given
// permits, until the gate has chosen one; nil stands for permit 0.
func (l *Locker) newLock(ctx context.Context, q *request, permits []int, start clock.Instant) *Lock {
	k := &Lock{
		token: token{
			nodeSet: &l.nodeSet, on: make([]presence, len(l.nodes)),
			value: newToken(q.owner), begun: start, longest: q.ttl, minHold: q.minHold,
		},
		locker: l, values: l.observer.lifeFor(ctx), ttl: q.ttl, maxHold: q.maxHold, renewal: renewalState{auto: q.autoRenew},
	}
	if len(q.keys) == 1 && permits == nil {
		k.keys = []any{l.cfg.prefix + q.keys[0]}
		return k
	}
	if permits == nil {
		permits = []int{0}
	}
	stored := l.stored(q.keys)
	for _, permit := range permits {
		for _, key := range stored {
			k.keys = append(k.keys, wire.PermitName(key, permit))
		}
	}
	if !slices.IsSorted(q.keys) {
		given := slices.Clone(q.keys)
		k.given = &given
	}
	return k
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
func (k *Lock) nameOf(i int) string { return wire.KeyOf(k.keys[i].(string))[len(k.cfg.prefix):] }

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
	return k.value.(string)
}

// Owner returns the owner part of the token.
func (k *Lock) Owner() string {
	return ownerOf(k.Token())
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
	if k.ended != nil {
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
	if k.ended != nil {
		return 0
	}
	return k.holders()
}

// Done returns a channel that is closed when the lock is lost or released. A timer closes it at
// Until at the latest. If the machine was suspended, the timer may be late. Err, Validity and Renew
// notice the loss at once.
func (k *Lock) Done() <-chan struct{} { return k.lifetime().Done() }

// Err returns nil while the lock is held. Then it returns an error that wraps ErrLost or
// ErrReleased and gives the reason. If the lock was lost because its renewals failed, errors.As
// finds the *QuorumError of the last one. After Until, Err never returns nil, even if Done is
// a moment late.
func (k *Lock) Err() error {
	if k.isZero() {
		return errNoLock
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.checkTime(k.clock())
	return k.ended
}

// Context returns a child of parent that ends with the lock. Its context.Cause then wraps ErrLost
// or ErrReleased. Call cancel when you are done with it.
func (k *Lock) Context(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	life := k.lifetime()
	if life.Err() != nil {
		cancel(context.Cause(life))
	}
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	return ctx, func() {
		stop()
		cancel(context.Canceled)
	}
}

// lifetime returns a context whose cause is the result of Err. Most short locks never need one.
func (k *Lock) lifetime() context.Context {
	if k.isZero() {
		return neverHeld
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.watched == nil {
		ctx, cancel := context.WithCancelCause(context.Background())
		if k.watched = (&lifetime{ctx, cancel}); k.ended != nil {
			cancel(k.ended)
		}
	}
	return k.watched.Context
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

// hold begins the lock. The caller holds k.mu.
func (k *Lock) hold(now clock.Instant) {
	k.stage = holding
	k.timer = time.AfterFunc(k.alarm(now), k.tick)
}

// alarm returns the time until the next event: the end of the validity, or a due renewal. The
// caller holds k.mu.
func (k *Lock) alarm(now clock.Instant) time.Duration {
	next := k.until
	if k.renewal.isPlanned() && k.life.Err() == nil {
		next = clock.Earlier(next, k.renewal.next)
	}
	return max(0, next.Left(now))
}

func (s *renewalState) isPlanned() bool { return s.auto && !s.final && !s.running && !s.queued }

// setTimer sets the timer of a held lock anew. The caller holds k.mu.
func (k *Lock) setTimer(now clock.Instant) {
	if k.stage == holding {
		k.timer.Reset(k.alarm(now))
	}
}

// checkTime ends the lock if its validity is over. The caller holds k.mu.
func (k *Lock) checkTime(now clock.Instant) {
	if k.stage != holding || !k.until.Over(now) {
		return
	}
	if k.life.Err() != nil {
		k.endByClose()
		return
	}
	why := "its validity ran out"
	grain := time.Millisecond // of times on the wire
	if k.maxHold > 0 && k.holdEnd().Since(k.until) <= k.drift.allowance(min(k.longest, k.maxHold))+grain {
		why = fmt.Sprintf("its MaxHold of %v is over", k.maxHold)
	}
	k.end(dropped, &endedError{lock: k, class: ErrLost, why: why, cause: k.renewal.failed})
}

// checkGaps ends the lock if a quorum may have granted its key meanwhile. A renewal cannot wait for
// all nodes to be met, so its verdict is final. The caller holds k.mu.
func (k *Lock) checkGaps(final bool) {
	gaps, sound := 0, 0
	for i, s := range k.on {
		if k.hasGap(i, final) {
			gaps++
		} else if s.place == present && !k.forgot(i) {
			sound++
		}
	}
	switch {
	case gaps >= k.quorum:
		k.lose("the nodes restarted, and its key was not restored in time")
	case final && sound >= k.quorum:
		for i := range k.on {
			k.on[i].gap = wire.Unknown
		}
	}
}

// holdEnd is the end of MaxHold.
func (k *Lock) holdEnd() clock.Instant { return k.begun.Add(k.maxHold) }

// lose ends a held lock as lost. The caller holds k.mu.
func (k *Lock) lose(why string) { k.end(dropped, &endedError{lock: k, class: ErrLost, why: why}) }

// endByClose ends a lock of a closed Locker, or its MinHold. The caller holds k.mu.
func (k *Lock) endByClose() {
	if k.stage == kept {
		k.timer.Stop()
	}
	k.end(dropped, fmt.Errorf("redlock: %s: %w: %w", keyname.List(k.Keys()), ErrLost, ErrClosed))
}

// end ends the lock if it is held. It sends nothing: Release frees the keys, or they expire. The caller
// holds k.mu.
func (k *Lock) end(next stage, cause error) {
	if k.stage != holding {
		return
	}
	k.stage = next
	k.timer.Stop()
	if k.ended = cause; k.watched != nil {
		k.watched.cancel(cause)
	}
	k.leaveQueue()
	if k.latest != nil {
		k.latest.cancel(cause) // a caller of Renew learns why
		k.withdraw()
	}
	if next != kept {
		k.locker.untrack(k)
	}
	if next != freed && len(k.places) > 0 { // the next caller finds the keys taken, so there is nobody to wake
		k.lines.Abandon(k.places)
		k.places = nil
	}
	if next == dropped {
		k.observer.lockLost(k.values, k.Key(), cause)
	}
}

// leaveQueue takes the lock out of the pacer's queue. The caller holds k.mu.
func (k *Lock) leaveQueue() {
	if k.renewal.queued {
		k.renewal.queued = false
		k.locker.renewals.Leave(k)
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

func (e *endedError) Unwrap() error { return e.class }

// As finds the last renewal. Unwrap leaves it out, because its class and the error of its ctx are not
// those of the lock.
func (e *endedError) As(target any) bool { return e.cause != nil && errors.As(e.cause, target) }
