package redlock

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// route is the way of an attempt: to all nodes at once, or through the gate of one of its keys.
type route struct {
	gate   int              // or noGate
	atOnce bool             // the key is probably free: ask the others without waiting for the gate
	list   *waiting.Place   // the caller enters this key's waiting list at the gate; nil for none
	places []*waiting.Place // in this process's lines; the lock keeps them
	choice []int            // the permits that the gate chooses from; nil for a key with one
}

// attempt finds out whether the keys are free, and takes them if so. It meets the nodes and asks them.
// If nodes could not vote yet but soon can, it waits for them and asks once more.
func (l *Locker) attempt(ctx context.Context, q *request, via route) (*Lock, *QuorumError) {
	if err := ctx.Err(); err != nil {
		return nil, l.notAsked(q, ErrNotAcquired, err)
	}
	if !l.enter() {
		return nil, l.notAsked(q, ErrNotAcquired, ErrClosed)
	}
	defer l.leave()

	begin := l.clock()
	contact := l.contactDeadline(begin, q.ttl)
	unmet := l.meet(ctx, q.lease(), l.quorum, contact)
	k, failure := l.askAny(ctx, q, via)
	if failure != nil && l.awaitVotes(ctx, q.lease(), unmet, contact, failure) {
		k, failure = l.askAny(ctx, q, via)
	}
	elapsed := l.clock().Since(begin)
	if failure != nil {
		failure.Elapsed, failure.lasts = elapsed, l.quorumIn(q.lease())
	}
	l.observer.attemptDone(ctx, q.keys[0], elapsed, failure)
	return k, failure
}

// ask makes rounds until one is won, or lost for a reason of the nodes. Each has a fresh token, so that
// neither its late commands nor its undo can touch the next.
func (l *Locker) ask(ctx context.Context, q *request, via route) (*Lock, *QuorumError) {
	start := l.clock() // before the first send: validity counts from here
	var tie *QuorumError
	for by := l.deadline(start, l.nodeTimeout(q.ttl)); ; start = l.clock() {
		k := l.newLock(ctx, q, via.choice, start)
		k.places = via.places
		r := k.newAcquire(q.ttl, via)
		by = r.runAcquire(ctx, via, by)
		if r = k.establish(ctx, r, confirmCmd); r.won() {
			r.retire()
			return k, nil
		}
		leaves := via.choice != nil && l.endOf(ctx) != nil // its promise is used up, so its withdrawal wakes nobody
		k.undo(leaves || via.list == nil)
		unconfirmed := r.cmd == confirmCmd && r.cause == nil && slices.Contains(r.errs, errMissing) // they may vote now
		failure := r.failure(slices.Clone(q.keys))
		failure.blocked, failure.trip = k.keys[r.blocked].(string), failure.Elapsed
		if failure.isTied() {
			tie = failure
		}
		if !r.repeats(by) && (!unconfirmed || l.left(by) <= 0) {
			if tie != nil && failure.class == ErrNoQuorum && failure.cause == nil {
				return nil, tie // a repeated round may have had too little time to show it
			}
			return nil, failure
		}
		via.atOnce = true // the gate has had its turn
	}
}

// newAcquire makes the first round of a lock.
func (k *Lock) newAcquire(ttl time.Duration, via route) *round {
	proposal := "" // the same for all nodes: the fence is final when a quorum stores one number
	if k.cfg.fencing {
		proposal = strconv.FormatInt(k.proposal(), 10)
	}
	r := k.newRound(setCmd, nil, k.begun, ttl) // no other goroutine knows the token yet
	var at wire.Listing
	if via.choice != nil {
		at.Name, at.Width = wire.ListName(k.keys[0].(string)), len(k.keys)/len(via.choice)
	} else {
		r.propose(proposal)
	}
	if via.list != nil {
		at.Name, at.Channel, at.Since = wire.ListName(via.list.Key), via.list.Entry, via.list.Enter(via.gate)
	}
	if via.gate != noGate {
		r.gate, r.atGate = via.gate, &gateRequest{proposal: proposal, listing: at}
	}
	return r
}

// propose makes the round use the script, unless SET NX is enough for its keys.
func (r *round) propose(fence string) {
	if t := r.token; len(t.keys) > 1 || fence != "" {
		r.cmd, r.args = acquireCmd, wire.AcquireArgs(acquireScript, t.keys, t.value, r.ttl, fence, t.cfg.fenceLife, wire.Listing{})
	}
}

// runAcquire runs the first round of a lock. The other nodes are asked only if the gate does not
// refuse, so one of many waiters takes the key and the votes are not split. They have a node timeout of
// their own then; runAcquire returns the deadline that applied last.
func (r *round) runAcquire(ctx context.Context, via route, by deadline) deadline {
	t, passed := r.token, true
	gateFirst := via.gate != noGate && !via.atOnce
	if gateFirst || via.choice != nil {
		passed = r.askGate(ctx, by)
	}
	if via.choice != nil {
		passed = r.takeChosen(by)
	}
	if gateFirst {
		by = t.deadline(t.clock(), by.timeout)
	}
	if passed {
		r.sendAll()
		r.awaitVerdict(ctx, by, (*round).isExplained)
		if wait := r.voteDueIn(); wait > 0 {
			r.await(ctx, t.deadline(t.clock(), min(wait, t.left(by))), (*round).hasGrantOrAll)
		}
	}
	r.close(by)
	if r.atGate != nil && via.list != nil && r.atGate.result.Outcome != wire.Unknown {
		via.list.Entered(r.atGate.result.Since)
	}
	return by
}

// askGate sends only the gate's call and waits for it. It reports whether the others should be asked.
func (r *round) askGate(ctx context.Context, by deadline) bool {
	r.send(r.gate)
	r.await(ctx, by, (*round).gateAnswered)
	r.token.mu.Lock()
	defer r.token.mu.Unlock()
	return !r.closed && r.calls[r.gate].vote != refused
}

// takeChosen narrows the keys of the token to the permit that the gate has granted. Without a grant it
// closes the round, and the keys stay for the undo: a silent gate may have taken any of them.
func (r *round) takeChosen(by deadline) bool {
	t := r.token
	t.mu.Lock()
	defer t.mu.Unlock()
	if !r.gateAnswered() && !r.closed {
		r.count(r.gate, &answer{vote: failed, err: timeoutError(by.timeout)})
	}
	if r.calls[r.gate].vote != granted {
		r.closed = true
		return false
	}
	width := r.atGate.listing.Width
	first := r.atGate.result.Chosen / width * width
	t.keys = slices.Clone(t.keys[first : first+width]) // the only call has ended, so no node reads them
	r.propose(r.atGate.proposal)
	return !r.closed
}

// isExplained reports whether an acquire is decided, and a caller that lost knows what to do next: the
// open votes cannot show a tie, and the gate has told when to try again.
func (r *round) isExplained() bool {
	return r.isDecided() && !r.tally.mayTie() && (r.gate == noGate || r.gateAnswered())
}

func (r *round) hasGrantOrAll() bool { return r.tally.granted > 0 || r.isComplete() }

// voteDueIn returns how long a refused acquire should still wait for its first grant. Refusals may
// arrive before the only grant, and the caller would miss the tie. So a silent node that is usually as
// quick as the others gets as much time again as they took.
func (r *round) voteDueIn() time.Duration {
	t := r.token
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.closed || r.gate != noGate || r.tally.granted > 0 || !r.tally.blocked() {
		return 0
	}
	passed := t.clock().Since(r.start)
	for i, n := range t.nodes {
		if usual := n.RoundTrip(); r.calls[i].vote == unheard && usual > 0 && usual <= passed+passed/5 {
			return passed
		}
	}
	return 0
}

// establish begins the lock if its first round is won, after confirming that if need be. It returns the
// last round; the lock has begun if and only if that is won.
func (k *Lock) establish(ctx context.Context, r *round, cmd *command) *round {
	if !r.won() {
		return r
	}
	if k.chooseFence(ctx, r.fences) {
		k.accept(r)
		if r.cause != errVotesEnded {
			return r
		}
	}
	return k.confirm(ctx, r, cmd)
}

// confirm follows a won round that does not stand: a connection that carried a vote has ended, or the
// fences differ. Undoing it would give the key away, so renewals that carry the fence go out until one
// stands. It returns the last one.
func (k *Lock) confirm(ctx context.Context, r *round, cmd *command) *round {
	for by := k.deadline(k.clock(), k.nodeTimeout(r.ttl)); ; {
		k.mu.Lock()
		r = k.newRound(cmd, k.script(k.value, k.former, r.ttl, wire.Extends), k.clock(), r.ttl)
		k.mu.Unlock()
		r.run(ctx, by)
		if r.won() {
			k.accept(r)
		}
		if !r.repeats(by) {
			return r
		}
	}
}

// accept makes the token a lock after a won round, or gives the round the cause why not.
func (k *Lock) accept(r *round) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.clock()
	k.until = k.drift.until(k.begun, r.ttl) // MaxHold ends no sooner
	switch {
	case k.until.Over(now):
		r.cause = &tooLateError{now.Since(k.begun), r.ttl}
	case !k.locker.track(k): // first, so that a restart is either seen by stands or finds the lock to restore
		r.cause = ErrClosed
	case !r.stands(now):
		k.locker.untrack(k)
		r.cause = errVotesEnded
	default:
		k.planRenewal(k.begun, r.ttl)
		k.hold(now)
		if r.cmd != resumeCmd {
			r.healMissing()
		}
	}
}

// undo releases a lost attempt on every node that may have its token. Nobody waits for it, and no ctx
// ends it.
//
// With wakes, it wakes the waiters that it may have kept from the key at its gate. A caller that waits
// itself must not: while other nodes hold the key, the waiters would wake each other without end.
func (k *Lock) undo(wakes bool) {
	now, gate := k.clock(), noGate
	k.mu.Lock()
	k.stage = freed
	wakes = wakes && slices.ContainsFunc(k.on, presence.mayHold)
	if wakes && len(k.keys) == 1 {
		if gate = k.gate(k.keys[0], now); !k.on[gate].mayHold() {
			gate = noGate
		}
	}
	wakesAll := wakes && len(k.keys) > 1 && k.holders() > 0
	r := k.newRelease(now, gate, releaseCmd)
	k.mu.Unlock()
	r.sendAll()
	if wakesAll {
		k.wakeNext(k.keys, nil)
	}
}
