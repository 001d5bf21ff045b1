package redlock

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// request is one acquire, checked.
type request struct {
	acquireConfig
	keys []string
	ttl  time.Duration
}

func (l *Locker) newRequest(keys []string, ttl time.Duration, opts []AcquireOption) (request, error) {
	if l.isZero() {
		return request{}, errNoLocker
	}
	if err := keyname.Check(keys, l.cfg.prefix); err != nil {
		return request{}, err
	}
	ttl, err := l.cfg.checkTTL(ttl)
	if err != nil {
		return request{}, err
	}
	a, err := l.cfg.forAcquire(ttl, opts)
	return request{acquireConfig: a, keys: keys, ttl: ttl}, err
}

// way is the route of an attempt. It asks all nodes at once, or first the gate of one of its keys.
// At the gate it may enter the waiting list.
type way struct {
	gate  int           // or noGate
	list  *waiting.Line // nil: no waiting list
	woken bool          // the key is probably free: do not wait for the gate before asking the others
}

// attempt asks the nodes once, or twice if they have just started together and had no votes yet. If
// the lock is won, it keeps the places in the lines.
func (l *Locker) attempt(ctx context.Context, q request, places []*waiting.Line, by way) (*Lock, *QuorumError) {
	if err := ctx.Err(); err != nil {
		return nil, l.notAsked(q, ErrNotAcquired, err)
	}
	if !l.enter() {
		return nil, l.notAsked(q, ErrNotAcquired, ErrClosed)
	}
	defer l.leave()

	begin := l.clock()
	k, failure := l.ask(ctx, q, places, by, l.meet(ctx, &q))
	if failure != nil && l.awaitVotes(ctx, &q, failure) {
		k, failure = l.ask(ctx, q, places, by, 0)
	}
	elapsed := l.clock().Since(begin)
	if failure != nil {
		failure.Elapsed, failure.lasts = elapsed, l.quorumIn(&q)
	}
	l.observer.attemptDone(ctx, q.keys[0], elapsed, failure)
	return k, failure
}

// ask asks the nodes for the keys under a fresh token, so that the undo of one round cannot touch
// another. The caller has waited for the first contact for met.
func (l *Locker) ask(
	ctx context.Context, q request, places []*waiting.Line, by way, met time.Duration,
) (*Lock, *QuorumError) {
	now := l.clock() // before the first send: validity counts from here
	k := l.newLock(q, now)
	k.places = places
	k.life = l.observer.lifeFor(ctx)
	r := k.newAttempt(q, now, by)
	r.met = met
	if r = k.decide(ctx, r, q); r.verdict == won {
		return k, nil
	}
	failure := r.failure(k.Keys())
	if len(q.keys) > 1 {
		failure.blocked = slices.Index(q.keys, k.nameOf(failure.blocked))
	}
	if r.cause != nil && context.Cause(ctx) == errSeenHeld {
		failure.cause = nil
		failure = failure.as(ErrHeld)
	}
	return nil, failure
}

// decide runs the first round of an acquire. If the round is won but the lock has not begun, a
// second round confirms the votes or raises the fence. decide returns the round with the final
// verdict.
func (k *Lock) decide(ctx context.Context, r *round, q request) *round {
	timeout := k.locker.nodeTimeout(q.ttl)
	r.launch()
	r.await(ctx, timeout)
	r.entry.keepPlace()
	for r.verdict == won && !k.hasBegun() {
		r = k.confirmation(q)
		if k.panel.life.Err() != nil { // Close must not wait so long
			r.giveUp(ErrClosed)
			break
		}
		r.launch()
		r.await(ctx, timeout)
	}
	return r
}

func (k *Lock) newAttempt(q request, now clock.Instant, by way) *round {
	r := &round{op: acquireOp, start: now, ttl: q.ttl, gate: int32(by.gate), settle: k.acquired}
	proposal := "" // the same for all nodes: the fence is final when a quorum stores one number
	if k.locker.cfg.fencing {
		proposal = strconv.FormatInt(k.proposal(), 10)
	}
	args := func(at wire.Listing) []any {
		return wire.AcquireArgs(acquireScript, k.keys, k.token, q.ttl, proposal, k.locker.cfg.fenceLife, at)
	}
	if len(k.keys) > 1 || proposal != "" {
		r.op, r.args = acquireAllOp, args(wire.Listing{})
	}
	if by.gate != noGate {
		at := wire.Listing{}
		if by.list != nil {
			since := by.list.Enter(by.gate)
			at = wire.Listing{Name: wire.ListName(by.list.Key), Channel: k.locker.channel, Since: since}
		}
		r.entry = &entry{list: by.list, at: at, args: args(at), woken: by.woken}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.prepare(r)
}

// notAsked returns the error of an acquire that ended before any node was asked.
func (l *Locker) notAsked(q request, class, cause error) *QuorumError {
	return &QuorumError{
		Op: acquireOp.name, Keys: slices.Clone(q.keys), Quorum: l.quorum, TTL: q.ttl, class: class, cause: cause,
	}
}

func (l *Locker) newLock(q request, start clock.Instant) *Lock {
	k := &Lock{
		claim: claim{
			panel: &l.panel, spots: make([]spot, len(l.nodes)), keys: make([]any, len(q.keys)),
			token: newToken(q.owner), begun: start, ttl: q.ttl, minHold: q.minHold,
		},
		locker: l, owner: q.owner, life: context.Background(), maxHold: q.maxHold,
		auto: autoRenewal{on: q.autoRenew, ttl: q.ttl},
	}
	if len(q.keys) == 1 {
		k.keys[0] = l.cfg.prefix + q.keys[0]
		return k
	}
	for i, key := range l.stored(q.keys) {
		k.keys[i] = key
	}
	if !slices.IsSorted(q.keys) {
		given := slices.Clone(q.keys)
		k.given = &given
	}
	return k
}

// stored returns the keys as the nodes have them, with the prefix and sorted. The order makes
// callers of the same keys agree on the first blocked one.
func (l *Locker) stored(keys []string) []string {
	sorted := make([]string, len(keys))
	for i, key := range keys {
		sorted[i] = l.cfg.prefix + key
	}
	slices.Sort(sorted)
	return sorted
}

// randomLength is the length of 16 bytes in base64url.
const randomLength = 22

// newToken returns owner/random with 128 random bits.
func newToken(owner string) string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails: it ends the process instead
	token := append(make([]byte, 0, len(owner)+1+randomLength), owner...)
	token = append(token, '/')
	return string(base64.RawURLEncoding.AppendEncode(token, random[:]))
}

// acquired is called with the verdict of a round. It begins the lock, undoes the attempt, or leaves
// the decision to a second round. The caller holds k.mu.
func (k *Lock) acquired(r *round) func() {
	now := k.clock()
	until := k.drift.until(k.begun, r.ttl) // k.begun is the start of the first round; MaxHold ends no sooner
	if r.verdict == won && until.Over(now) {
		r.verdict, r.cause = lost, &tooLateError{now.Since(k.begun), r.ttl}
	}
	if r.verdict == won && k.locker.cfg.fencing && !k.settleFence(r) {
		return nothing // another round will raise it
	}
	// The lock is remembered first: a restart is then either seen by stands, or finds the lock to restore.
	if r.verdict == won && !k.locker.remember(k) {
		r.verdict, r.cause = lost, ErrClosed
	}
	if r.verdict == won && !r.stands() {
		k.locker.forget(k)
		if r.op.acquires() || now.Since(k.begun) < k.locker.nodeTimeout(r.ttl) {
			return nothing // another round will confirm it
		}
		r.verdict, r.cause = lost, errVotesEnded
	}
	switch {
	case r.verdict == lost && r.op == resumeOp:
		k.swapBack(now)
		return nothing
	case r.verdict == lost:
		return k.undo(r, now)
	}
	k.until = until
	k.planRenewal(k.begun, r.ttl)
	k.start(now)
	return nothing
}

// restartTime is less than a server needs to restart and to get the key of another holder back.
const restartTime = 10 * time.Millisecond

// stands reports whether a quorum of the votes still counts after a round was won. A node that
// restarts without its keys forgets its vote. A restart ends the connections of the node, so a vote
// counts only while no connection has ended since the call was sent. Some clients hide the end of
// their connections. Their votes need a second round if the first one took long.
func (r *round) stands() bool {
	long := r.op.acquires() && r.took > restartTime
	count := 0
	for i := range r.calls {
		c, n := &r.calls[i], r.claim.nodes[i]
		if c.vote == granted && c.epoch == n.epoch() && !(long && n.hides && !n.guard.Off) {
			count++
		}
	}
	return count >= r.tally.quorum
}

// hasBegun reports whether the lock has begun. If the first round was won and the lock has not
// begun, it needs a second round.
func (k *Lock) hasBegun() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.end != nil
}

// confirmation makes the second round of an attempt. It raises the fence, if there is one. It is a
// renewal: a node grants it only if it held the token all the time. It does not extend the
// validity.
func (k *Lock) confirmation(q request) *round {
	k.mu.Lock()
	defer k.mu.Unlock()
	op := confirmOp
	if q.resumes {
		op = resumeOp
	}
	return k.prepare(&round{
		op: op, args: k.renewArgs(op, q.ttl, k.fenceText()),
		start: k.clock(), ttl: q.ttl, gate: noGate, settle: k.acquired,
	})
}

// undo releases a lost attempt on every node that may have the token. It runs in the background,
// and no ctx ends it.
//
// If the attempt kept others from the key at its gate, the undo wakes them. The undo of a waiting
// caller wakes nobody. Otherwise, while other nodes hold the key, the waiters at the gate would
// wake each other without end.
func (k *Lock) undo(lost *round, now clock.Instant) func() {
	k.ended, k.freed = true, true
	gate := noGate
	waited := lost.entry != nil && lost.entry.list != nil
	if !waited && len(k.keys) == 1 {
		if gate = k.gate(k.keys[0], now); k.spots[gate].place == absent {
			gate = noGate
		}
	}
	r := k.prepare(&round{op: releaseOp, start: now, gate: int32(gate)})
	if waited || len(k.keys) == 1 || k.holders() == 0 {
		return r.launch
	}
	return func() {
		r.launch()
		k.locker.wakeNext(k.keys, nil)
	}
}
