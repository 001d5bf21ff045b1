package redlock

import (
	"errors"

	"github.com/redlock-go/redlock/internal/guard"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// The nodes call Take and Answer on their own goroutines, in this order for each call.

// Take returns the command of a call just before its node sends it, or false if it must not be sent.
func (r *round) Take(c *remote.Call) (cmd wire.Command, wanted bool) {
	i, t := int(c.Index), r.token
	why := r.withheld(i)
	switch gated := i == r.gate && r.atGate != nil; {
	case r.cmd.effect == deletes && len(t.keys) == 1:
		cmd.Release = wire.Release{Key: t.keys[0], Token: t.value, Listed: i == r.gate, Channel: r.handover.leaves()}
	case why != nil && gated && r.atGate.listing.Channel != "": // it keeps the waiting list all the same
		r.atGate.withheld = why
		cmd.Args = wire.AcquireArgs(acquireScript, t.keys, t.value, 0, "", 0, r.atGate.listing)
	case why != nil: // a token without a vote would only be in the way of a holder that restores its own
		r.hear(i, &answer{delivery: unsent, vote: failed, err: why})
		return cmd, false
	case gated:
		cmd.Args = wire.AcquireArgs(acquireScript, t.keys, t.value, r.ttl, r.atGate.proposal, t.cfg.fenceLife, r.atGate.listing)
	case r.cmd == setCmd:
		cmd.Set = wire.Set{Key: t.keys[0], Token: t.value, TTL: r.ttl}
	default:
		cmd.Args = r.args
	}
	return cmd, r.cmd.op == opRelease || r.sends(i)
}

// sends notes that call i is about to leave. It returns false if the round was withdrawn. Both happen
// under the mutex, so a release either sees the call or stops it.
func (r *round) sends(i int) bool {
	t, c := r.token, &r.calls[i]
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.latest != r {
		return false
	}
	t.on[i].open++
	c.sent, c.epoch = true, t.nodes[i].epoch()
	return true
}

var errRestartedInCall = errors.New("restarted during the call, and may have forgotten another holder")

// withheld returns why node i has no vote in this round, or nil if it has one.
func (r *round) withheld(i int) (why error) {
	t := r.token
	switch lease := (guard.Lease{TTL: r.ttl, MinHold: t.minHold}); {
	case r.cmd.op == opRelease:
		return nil
	case r.cmd == resumeCmd && t.guard.StartedSince(i, t.begun): // it continues a lease, so age does not matter
		why = errRestartedInCall
	case r.cmd.op == opAcquire && t.guard.Withheld(i, lease, r.start) != nil: // for old nodes this saves the clock
		if young := t.guard.Withheld(i, lease, t.clock()); young != nil {
			why = withheldError{young}
		}
	}
	if why == nil {
		return t.guard.SameServer(i)
	}
	if trace := t.observer.trace.VoteWithheld; trace != nil {
		trace(t.nodes[i].name, wire.KeyOf(t.keys[0].(string)), why)
	}
	return why
}

// Answer receives the outcome of a call from its node.
func (r *round) Answer(c *remote.Call, from remote.Answer) {
	i, t, cmd := int(c.Index), r.token, r.cmd
	gated := i == r.gate && r.atGate != nil
	if gated {
		cmd = acquireCmd
	}
	if from.Known {
		t.guard.Heard(i, r.start)
	}
	a := cmd.answerTo(&from, len(t.keys))
	if a.vote == granted && cmd.class == remote.Acquire {
		switch {
		case gated && r.atGate.withheld != nil:
			a.Outcome, a.err = wire.Missing, r.atGate.withheld // it has taken nothing
		case !from.Known:
			a.err = errUnidentified
		case r.calls[i].epoch != t.nodes[i].epoch(): // a restart may have been noticed since the call left
			a.err = r.withheld(i)
		}
		if a.err != nil {
			a.vote = failed
		}
	}
	r.hear(i, &a)
}

// hear records the outcome of call i: always for the token, and for the round while that is open.
func (r *round) hear(i int, a *answer) {
	t := r.token
	t.mu.Lock()
	if r.open--; r.open == 0 && t.latest == r {
		t.latest = nil // or the lock would keep the round in memory
	}
	if a.Outcome == wire.Missing && t.stage != asking && t.forgot(i) {
		r.afterRestart(i, a)
	}
	if a.vote == refused && r.cmd.op == opRelease && !r.provesLoss(i) {
		a.vote, a.err = granted, nil
	}
	loss, complete := r.countLoss(i, a), r.isComplete()
	owed := t.learn(i, &event{
		effect: r.cmd.effect, delivery: a.delivery, outcome: a.Outcome, open: r.calls[i].sent,
		set: r.start.Since(t.begun), ttl: r.ttl,
	})
	if owed != noDebt {
		t.owe(i, owed, remote.Debt{Listed: i == r.gate && r.cmd == releaseCmd, Channel: r.handover.leaves()})
	}
	if !r.closed {
		r.count(i, a)
		r.wake()
	} else if r.heals && (a.err == errForgot || r.won() && r.mayLack(a.err)) {
		t.heal(i)
	} else {
		r.calls[i].lacks = a.err == errMissing || isPassing(a.err) // healMissing may still come
	}
	gate, handover := r.gate, r.handover // after the unlock, r may be another round
	if complete && r.retired {
		t.rounds.Put(r)
	}
	t.mu.Unlock()

	if i == gate && handover != nil {
		handover.heard(0, a.Woke)
	}
	if loss != nil {
		t.timeLost(*loss, complete)
	}
}

// count adds a vote, and closes the round at the quorum. The caller holds token.mu.
func (r *round) count(i int, a *answer) {
	r.calls[i].vote = a.vote
	r.tally.count(a.vote)
	if i == r.gate && r.atGate != nil {
		r.atGate.result = a.Result
	}
	if a.vote == granted {
		r.fences.count(a.Fence)
		r.outlasts, r.closed = r.outlasts || a.Left > r.ttl, r.tally.granted >= r.tally.quorum
		return
	}
	if r.errs == nil {
		r.errs = make([]error, len(r.calls))
	}
	if r.errs[i] = a.err; a.vote == refused {
		r.blocked = int32(a.Blocked)
	}
}

// afterRestart corrects the vote of a node that has forgotten the token: there a missing key is not a
// refusal. A renewal heals it and asks again, and a release has nothing left to do. The caller holds
// token.mu.
func (r *round) afterRestart(i int, a *answer) {
	switch t := r.token; r.cmd.op {
	case opRenew:
		a.vote, a.err = failed, errForgot
	case opRelease:
		if t.found(i, wire.Missing); !t.hasGap(i, true) {
			a.vote, a.err = granted, nil
		}
	}
}

// healMissing gives the token back to the nodes that lacked it in this closed round, or say so later.
// They count from the next renewal on. The caller holds token.mu.
func (r *round) healMissing() {
	r.heals = true
	for i, err := range r.errs {
		if r.mayLack(err) {
			r.token.heal(i)
		}
	}
	for i := range r.calls {
		if r.calls[i].lacks && r.won() {
			r.token.heal(i)
		}
	}
}

// mayLack reports whether a node that failed for this reason should be healed. After a lost round that
// could hide the loss of the lock, so it takes a grant, and replies from all nodes that can give one.
func (r *round) mayLack(err error) bool {
	if r.won() {
		return err == errMissing || isPassing(err)
	}
	heard := r.cause == nil && !r.broke() && r.tally.granted+r.tally.refused >= r.tally.quorum
	return err == errForgot || err == errMissing && heard
}

// countLoss notes if a renewal finds less of the TTL on node i than the drift allowance explains. It
// returns what the round has found so far, or nil. The caller holds token.mu, and may read the result
// after unlocking.
func (r *round) countLoss(i int, a *answer) *timeLoss {
	t := r.token
	if p := &t.on[i]; a.Timed && a.vote == granted && p.ttl > 0 && !t.forgot(i) {
		set, ttl := t.begun.Add(p.set), p.promise(p.ttl)
		if beyond := lostTime(t.drift, t.clock().Since(set), ttl, a.Left); beyond > 0 {
			r.loss = r.loss.with(i, set, beyond+t.drift.allowance(ttl))
		}
	}
	return r.loss
}
