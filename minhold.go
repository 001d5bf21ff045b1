package redlock

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A release within MinHold leaves a hold: a value that marks the job as finished. Its process may exit
// at once, so the hold goes to every node, and survives the restart of a minority without help.

// releasedValue returns the value of the hold.
func (t *token) releasedValue() any {
	return wire.Released(cmp.Or(ownerOf(t.value.(string)), "redlock"), t.value.(string))
}

// keptUntil is the end of MinHold.
func (t *token) keptUntil() clock.Instant { return t.begun.Add(t.minHold) }

// holdTTL returns the rest of MinHold, rounded up. No work relies on a hold, so it has no drift allowance,
// which would make it last into the next period of a schedule.
func (t *token) holdTTL(now clock.Instant) time.Duration {
	return wholeMillis(max(0, t.keptUntil().Left(now))) + time.Millisecond
}

// holdMayBeOver reports whether a hold that the present release has stored may have expired again.
func (t *token) holdMayBeOver(now clock.Instant) bool {
	return t.keptUntil().Left(now) <= t.drift.allowance(t.cfg.nodeTimeout)
}

// keep begins the hold of a lock that has ended. The round of the release reaches the nodes that may have
// the token, and the others are owed the hold. The caller holds k.mu.
func (k *Lock) keep() {
	k.stage = kept
	k.locker.kept.Add(1)
	for i, p := range k.on {
		if !p.mayHold() && !k.forgot(i) {
			k.oweHold(i, holdNow)
		}
	}
}

// planEndOfHold follows the rounds of the release. Any earlier, the deletions at the end of a short hold
// could overtake them, and hide whether the token was still there.
func (k *Lock) planEndOfHold() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stage != kept || k.life.Err() != nil {
		return
	}
	k.timer = time.AfterFunc(k.keptUntil().Left(k.clock()), func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.stopKeeping()
	})
}

// oweHold enters the hold in the ledger of node i. The caller holds t.mu.
func (t *token) oweHold(i int, owed debt) {
	h := &healing{token: t, node: i, owed: true}
	d := remote.Debt{Call: &remote.Call{Owner: h, Class: remote.Renew}, Expires: t.keptUntil()}
	if owed == holdAgain {
		t.nodes[i].OweAgain(d)
	} else {
		t.nodes[i].Owe(d)
	}
}

// spreadHolds is the last chance of a closing Locker to store its holds on all nodes that are up. When
// machines start together, a rival's failed attempt often blocks a node for a moment longer than the job.
func spreadHolds(locks []*Lock, limit time.Duration) {
	end := time.Now().Add(limit)
	for pause := time.Millisecond; time.Until(end) > 0; pause *= 2 {
		locks = slices.DeleteFunc(locks, (*Lock).spreadHold)
		if len(locks) == 0 {
			return
		}
		time.Sleep(min(pause, time.Until(end)))
	}
}

// spreadHold sends the hold to the nodes that are up and have not confirmed it, and reports whether there
// are none.
func (k *Lock) spreadHold() (done bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.stage != kept || k.keptUntil().Over(k.clock()) {
		return true
	}
	done = true
	for i, p := range k.on {
		if p.kept && !k.forgot(i) || k.nodes[i].isDown() {
			continue
		}
		done = false
		if p.open == 0 {
			k.heal(i)
		}
	}
	return done
}

// stopKeeping ends the hold, and deletes the keys on the nodes where they may outlive it. After a loss it
// deletes them everywhere, because they would be in the next holder's way. The caller holds k.mu.
func (k *Lock) stopKeeping() {
	if k.stage != kept {
		return
	}
	k.stage = freed
	k.timer.Stop()
	k.locker.untrack(k)
	k.locker.kept.Add(-1)
	for i, p := range k.on {
		confirmed := p.kept && !p.late && p.open == 0
		if confirmed && k.lostBefore == nil || !p.mayHold() {
			continue
		}
		for _, key := range k.keys {
			k.nodes[i].Owe(remote.Debt{Key: key, Token: k.value, Expires: k.expiry(), Late: true})
			k.nodes[i].Owe(remote.Debt{Key: key, Token: k.releasedValue(), Expires: k.expiry(), Late: true})
		}
	}
}
