package redlock

import (
	"context"
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/keyname"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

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
	now := k.clock()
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
	if k.stage > dropped {
		k.mu.Unlock()
		return fmt.Errorf("redlock: release %s: %w", keyname.List(k.Keys()), ErrReleased)
	}
	k.checkTime(now)
	lost := k.ended
	r, h := k.endByRelease(now)
	by, overrun := k.deadline(now, k.nodeTimeout(k.ttl)), now.Since(k.until)
	k.mu.Unlock()

	if k.locker.sharing.Load() {
		k.locker.endOthers(k, k.Token(), "another handle of its token was released")
	}
	if r.cmd == keepCmd {
		defer k.planEndOfHold()
	}
	r.sendAll()
	if r.cmd == releaseCmd && len(k.keys) > 1 {
		k.wakeNext(k.keys, h)
	}
	failure := k.awaitRelease(r, by)
	if h != nil {
		h.passBy(by)
	}
	switch {
	case lost != nil && overrun > 0:
		return fmt.Errorf("%w; released %v after its validity", lost, clock.Rounded(overrun))
	case lost != nil:
		return lost
	case errors.Is(failure, ErrLost): // it has not been noticed before
		k.mu.Lock()
		k.lostBefore = failure
		k.stopKeeping()
		k.mu.Unlock()
		k.observer.lockLost(k.values, k.Key(), failure)
	}
	return failure
}

// endByRelease ends the handle first, so that no queued command can store the token any more, and then
// makes the round. The handover is nil if no caller of this process can be waiting. The caller holds
// k.mu.
func (k *Lock) endByRelease(now clock.Instant) (r *round, h *handover) {
	k.releaseFormer()
	cause := &endedError{lock: k, class: ErrReleased}
	// After a loss others may hold the key, and the rest of MinHold would be in their way.
	valid := k.stage == holding || errors.Is(k.ended, ErrClosed) && !k.until.Over(now)
	if valid && k.minHold > 0 && !k.keptUntil().Over(now) {
		k.end(kept, cause)
		k.keep()
		return k.newRelease(now, noGate, releaseCmd), nil
	}
	k.end(freed, cause)
	k.stage = freed
	if len(k.places) > 0 {
		h = &handover{nodeSet: k.nodeSet, released: now, places: k.places, open: len(k.keys)}
		k.places = nil
	}
	if len(k.keys) > 1 { // each has a gate of its own
		return k.newRelease(now, noGate, releaseCmd), h
	}
	if r = k.newRelease(now, k.gate(k.keys[0], now), releaseCmd); h != nil {
		if r.handover = h; h.places[0].Release(r.gate) {
			h.entry = h.places[0].Entry
		}
	}
	return r, h
}

// newRelease makes a round that deletes the token by cmd, or replaces it for the rest of MinHold. It goes to
// the gate, and to the nodes that may hold the token. The caller holds t.mu.
func (t *token) newRelease(now clock.Instant, gate int, cmd *command) (r *round) {
	switch {
	case t.stage == kept:
		ttl := t.holdTTL(now)
		r = t.newRound(keepCmd, t.script(t.releasedValue(), t.value, ttl, wire.Resets), now, ttl)
	case len(t.keys) > 1:
		r = t.newRound(cmd, wire.ReleaseAllArgs(releaseScript, t.keys, t.value), now, 0)
	default:
		r = t.newRound(cmd, nil, now, 0)
	}
	r.gate = gate
	for i, p := range t.on {
		if !p.mayHold() && i != gate && !t.forgot(i) {
			r.calls[i].asked, r.open = true, r.open-1
			r.count(i, new(r.cmd.vote(wire.Result{Outcome: wire.Missing})))
		}
	}
	return r
}

// awaitRelease waits until a quorum has confirmed a release, and repeats it while connections break.
func (k *Lock) awaitRelease(r *round, by deadline) error {
	r.run(context.Background(), by)
	for r.repeats(by) {
		k.mu.Lock()
		if k.holdMayBeOver(k.clock()) { // a node without the key no longer counts against the lock
			k.stopKeeping()
		}
		r = k.newRelease(k.clock(), noGate, recheckCmd) // a gate that has not answered is owed the wake-up
		k.mu.Unlock()
		r.run(context.Background(), by)
	}
	defer r.retire()
	if !r.won() {
		return r.failure(k.Keys())
	}
	return nil
}

// provesLoss reports whether node i should still have had the token, when it has just told a release that
// it has not. The key may instead have expired since the call of Release, or an earlier copy of the
// release may have removed it. The caller holds token.mu.
func (r *round) provesLoss(i int) bool {
	t := r.token
	now, p := t.clock(), &t.on[i]
	holdExpired := r.cmd == keepCmd && (p.kept || p.late) && t.holdMayBeOver(now)
	return !t.until.Over(now) && !p.owes && !holdExpired
}

// releaseFormer deletes the former token on the nodes that may have missed the swap of Resume. The
// caller holds t.mu.
func (t *token) releaseFormer() {
	for i, p := range t.on {
		if t.former != nil && p.place != present {
			t.nodes[i].Owe(remote.Debt{Key: t.keys[0], Token: t.former, Expires: t.expiry()})
		}
	}
}
