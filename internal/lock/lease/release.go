package lease

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// Release ends the lease at now, and deletes its token wherever it may be. It returns when a quorum has
// confirmed, and after the node timeout at the latest; the other nodes are owed the release.
// Only the values of ctx are used. redlock.Lock.Release has the whole contract.
func (l *Lease) Release(ctx context.Context, now clock.Instant) error {
	l.mu.Lock()
	if l.stage == kept || l.stage == freed || l.stage == detached {
		l.mu.Unlock()
		return fmt.Errorf("redlock: release %s: %w, or detached", keyname.List(l.Keys()), ErrReleased)
	}
	l.checkTime(now)
	lost, overrun := l.err, now.Since(l.until)
	values := l.holder.values
	d, h := l.endByRelease(now)
	d.caller = ctx
	l.mu.Unlock()

	l.nodes.Pulse.Hold()
	defer l.nodes.Pulse.LetGo()
	by := l.nodes.Deadline(now, l.nodes.TimeoutFor(l.ttl))
	if l.table.hasCopies.Load() {
		l.endOthers(l.Token(), "another handle of its token was released")
	}
	if d.cmd == keepCmd {
		defer l.planEndOfHold()
	}
	if d.gate != NoGate {
		d.round.Carry(context.Background(), by)
	}
	d.round.SendAll()
	// Normally the release on the gate also wakes the next waiter. A lease that has several keys or leaves a hold sends
	// the wake-ups separately. A hold does not free the key, but the waiter must learn when the hold ends.
	wake := d.wakeAfter(lost)
	if d.gate == NoGate {
		l.table.wakeNext(l.keys, h, wake)
	}
	err := l.awaitRelease(d, by)
	l.wakeAtOtherGates(wake) // only now, so that a burst of releases does not queue behind its own wake-ups
	if h != nil {
		h.passBy(by)
	} else if l.table.hasLeftLines.Load() {
		l.table.wakeLocally(l.storedKey(0))
	}
	switch {
	case lost != nil && overrun > 0:
		return fmt.Errorf("%w; released %v after its validity", lost, clock.Rounded(overrun))
	case lost != nil:
		return lost
	case errors.Is(err, ErrLost): // the loss was not noticed before the release
		l.mu.Lock()
		l.lossAtRelease = err
		l.endHold()
		l.mu.Unlock()
		l.table.cfg.Observer.LockLost(values, l.Key(), err)
	}
	return err
}

// LossAtRelease returns the error of Release if Release was the first to find the lease lost, and otherwise nil.
func (l *Lease) LossAtRelease() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lossAtRelease
}

// endByRelease ends the lease first, so that no queued command can store the token any more, and then returns the
// release round. The handover is nil if no caller of this process can be waiting. The caller holds l.mu.
func (l *Lease) endByRelease(now clock.Instant) (d *deletion, h *handover) {
	l.releaseFormer()
	if len(l.places) > 0 {
		h = &handover{table: l.table, released: now, places: l.places, pending: len(l.keys)}
		l.places = nil
	}
	cause := &endError{lease: l, class: ErrReleased}
	// After a loss, another client may hold the key, and a hold for the rest of MinHold would be in that client's way.
	onlyClosed := errors.Is(l.err, nodeset.ErrClosed) && !l.until.Over(now)
	valid := l.stage == held || onlyClosed
	withinMinHold := l.minHold > 0 && !l.minHoldEnd().Over(now)
	if valid && withinMinHold {
		l.end(kept, cause)
		l.beginHold()
		return l.newDeletion(keepCmd, NoGate, now), h
	}
	l.end(freed, cause)
	l.stage = freed // [Lease.end] does not set the stage of a lease that had already ended
	if len(l.keys) > 1 {
		return l.newDeletion(releaseCmd, NoGate, now), h
	}
	d = l.newDeletion(releaseCmd, l.nodes.Gate(l.storedKey(0), now), now)
	d.handover = h
	if valid {
		d.wake = wire.WakeAlways
	}
	if h != nil && h.places[0].Release(d.gate) {
		d.leaves = h.places[0].Entry
	}
	return d, h
}

// awaitRelease waits until a quorum has confirmed a release, and repeats the round while connections break.
func (l *Lease) awaitRelease(d *deletion, by nodeset.Deadline) error {
	if l.adopted {
		defer l.oweDeferred(d.gate)
	}
	d.runWithChecks(by)
	for d.shouldRepeat(by) && !l.repeats {
		l.mu.Lock()
		// If the first round's hold may have expired, repeating it would mistake the missing key for a lost lock.
		if l.holdMayBeOver(l.nodes.Now()) {
			l.endHold()
		}
		cmd := recheckCmd
		if l.stage == kept {
			cmd = keepCmd
		}
		// A repeat need not wake the next waiter: if the gate has missed the release, its ledger resends it with the wake-up.
		released, gate, wake := d.released, d.gate, d.wake
		d = l.newDeletion(cmd, NoGate, l.nodes.Now())
		d.released = released
		if l.adopted { // the ledger has no debt yet
			d.gate, d.wake = gate, wake
		}
		l.mu.Unlock()
		d.round.Run(context.Background(), by)
	}
	defer d.retire()
	if !d.round.Won() {
		return l.userError(d.failure())
	}
	return nil
}

type deletion struct {
	operation
	gate     int       // the node on which the release also wakes the next waiter, or NoGate
	leaves   string    // the entry that the release takes off the waiting list; "" for none
	wake     wire.Wake // WakeAlways if the lease was still valid at its release, and otherwise WakeIfFree
	handover *handover // holds back this Locker's next caller for the key until the gate has answered; may be nil

	released clock.Instant // when Release was called, which is before the start of a repeated round
	checks   []*runCheck   // the checks for a restart that delay votes of this round; guarded by lease.mu
}

// newDeletion makes a round that goes to the gate, to the nodes that may have the token, and to the nodes that have
// restarted since they had the token. The caller holds l.mu.
func (l *Lease) newDeletion(cmd *command, gate int, now clock.Instant) *deletion {
	d, _ := l.table.deletions.Get().(*deletion)
	if d == nil {
		d = new(deletion)
	}
	*d = deletion{operation: operation{round: d.round, pool: &l.table.deletions}, gate: gate, released: now} // reuses the buffers
	d.begin(l, d, cmd, now, 0)
	switch {
	case cmd == keepCmd:
		d.ttl = l.holdTTL(now)
		d.args = l.renewArgs(l.holdToken(), l.token, d.ttl, wire.Resets)
	case len(l.keys) > 1:
		d.args = wire.ReleaseAllArgs(l.table.cfg.Scripts.Release, l.keys, l.token)
	}
	for i, p := range l.on {
		switch needsRelease := p.mayHold() || i == gate || l.forgot(i); {
		case needsRelease:
		case cmd == recheckCmd && !p.lacked: // it has confirmed the first round
			d.round.Skip(i, round.Granted, nil)
		default:
			l.on[i].lacked = true
			d.round.Skip(i, round.Refused, l.whyUnconfirmed(i))
		}
	}
	return d
}

// whyUnconfirmed returns why node i refuses a release, if no reply to this round tells that. The caller holds l.mu.
func (l *Lease) whyUnconfirmed(i int) error {
	if found := l.on[i].found; found == lateAndDeclared || found == late && l.isGap(i, late) {
		return errRestoredLate
	}
	return ErrMissing
}

// wakeAfter returns the kind of wake-up to send where d itself wakes no waiter. lost is why the lease had already ended, or nil.
func (d *deletion) wakeAfter(lost error) wire.Wake {
	switch {
	case lost != nil:
		return wire.WakeIfFree
	case d.cmd == keepCmd:
		return wire.WakeForHold(d.ttl)
	}
	return wire.WakeAlways
}

// Take returns the command for a node. The release of a single key may share a command with others.
func (d *deletion) Take(c *node.Call) (cmd wire.Command, wanted bool) {
	if why := d.lease.tooLate(d.round.Start()); why != nil {
		d.Answer(c, node.Answer{Err: why, Unsent: true})
		return cmd, false
	}
	cmd.Late = d.cmd.late
	if d.lease.repeats {
		cmd.Late = wire.Harmful
	}
	switch isGate := int(c.Index) == d.gate; {
	case d.args != nil:
		cmd.Args = d.args
	case d.lease.reader:
		cmd.Args = d.lease.share().ReleaseArgs(isGate)
	default:
		cmd.Release = wire.Release{Key: d.lease.keys[0], Token: d.lease.token, Listed: isGate, Channel: d.leaves, Wake: d.wake}
	}
	return cmd, true
}

// Answer counts the vote of a node, after a [runCheck] if an unnoticed restart could explain a missing token.
func (d *deletion) Answer(c *node.Call, from node.Answer) {
	i := int(c.Index)
	reply := d.read(i, d.cmd, &from)
	if d.isFromLaggingReplica(i, reply.Outcome) {
		reply = d.read(i, d.cmd, &node.Answer{Err: errReplicaLacksKey})
	}
	if check := d.newRunCheck(i, &reply, from.Known); check != nil {
		check.ask()
		return
	}
	d.count(i, reply)
}

var errReplicaLacksKey = errors.New("the server has become a replica, and may not have got the key from its primary yet")

// isFromLaggingReplica reports whether node i has had the token, and now leads to a replica that lacks the key. After a failover, the
// former primary may be back as an empty replica before the Sentinels name its successor. That does not show that the lock was lost.
func (d *deletion) isFromLaggingReplica(i int, outcome wire.Outcome) bool {
	l := d.lease
	if outcome != wire.Missing || !l.nodes.Node(i).IsReplica() {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.on[i].run > 0
}

// count counts the vote of node i. If the release may not have reached the node, the node is owed another release.
func (d *deletion) count(i int, reply answer) {
	l, isGate, h := d.lease, i == d.gate, d.handover
	l.mu.Lock()
	switch {
	case reply.Outcome == wire.Unknown:
	case d.confirms(i, reply.Outcome):
		reply.vote, reply.err = round.Granted, nil
		l.on[i].agreed = true
	default:
		reply.vote, reply.err = round.Refused, cmp.Or(reply.err, l.whyUnconfirmed(i))
		l.on[i].lacked = true
	}
	loss := d.noteLostTime(i, &reply)
	d.record(i, &reply, listDuty{wakes: isGate, leaves: d.leaves})
	complete := d.round.IsComplete()
	d.recycle()
	l.mu.Unlock()

	if isGate && h != nil {
		h.onReply(0, reply.Woke)
	}
	l.table.judgeLostTime(loss, complete)
}

// confirms reports whether the reply of node i agrees with a lease that was held until Release was called. The first row that
// fits decides. The caller holds lease.mu.
//
//	the node                                        confirms   because
//	has refused an earlier round                    no         a repeat must not undo what that round has found
//	has the token, but after a gap                  no         another client may have had the key before the restore
//	has the token                                   yes
//	lacks an adopted token                          if agreed  only a deletion, even by an earlier round, shows that the token was there
//	has a gap                                       no         another client may have had the key
//	forgot the token, and the key is free           yes        the restart or failover explains that, and there is no sign of a rival
//	forgot it in a failover, and has another token  no         a new Locker may not see a failover, and then takes a lost key at once
//	may have let the key or the hold expire         yes        that has happened only after Release was called
//	may have got an earlier copy of the release     yes        that copy may have freed the key for the next holder
//	any other                                       no         the token was gone too early
//
// The row for another token errs if a failover loses nothing but the reply to a release, because the token then belongs to the next
// holder. That is common in a Cluster's planned failover, so the row leaves Clusters out. It also leaves out restarts: a rival must
// wait for the guard, so if it has come before the release, the node has a gap. The rows that confirm a missing key err if it was
// evicted or deleted by hand before a broken connection or a restart, or if a rival has taken and released it after a failover.
func (d *deletion) confirms(i int, outcome wire.Outcome) bool {
	l, p := d.lease, &d.lease.on[i]
	forgot := l.forgot(i) && !l.noteIntact(i)
	if forgot {
		l.noteGap(i, outcome, d.released)
	}
	switch {
	case p.lacked:
		return false
	case outcome == wire.Done:
		return !l.isGap(i, p.found) && !l.hasHadRival(i)
	case l.adopted:
		return p.agreed
	case l.hasGapOn(i):
		return false
	case forgot && outcome == wire.Missing:
		return true
	case forgot && l.nodes.Guard.Identity(i).Replaced && !l.nodes.Node(i).IsCluster():
		return false
	}
	now := l.nodes.Now()
	mayHaveHadHold := p.kept || p.late
	holdExpired := d.cmd == keepCmd && mayHaveHadHold && l.holdMayBeOver(now)
	return l.until.Over(now) || holdExpired || p.owes || d.cmd == recheckCmd
}
