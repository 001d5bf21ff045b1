package lease

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// presence is what is known of one token on one node. Its methods are pure. The zero value is a node
// that was never sent the token.
type presence struct {
	token   certainty   // whether the node has the token, according to its latest answer
	late    bool        // a command was cut off, and may still arrive
	stores  bool        // such a command stores the token even on a free key
	kept    bool        // the node has confirmed the hold
	owes    bool        // a release was entered in the node's ledger, and may overtake the release round
	failed  bool        // at some time, the node has failed to store the token, has lost it, or has restarted
	lacked  bool        // a release round has counted the node as a refusal, which no later round may undo
	agreed  bool        // a release round has counted the node as a grant
	defers  bool        // an owed release is held back; see [Lease.oweDeferred]
	doubted bool        // its gap is among those on which a verdict is put off; see [Lease.checkKnownGaps]
	found   restoration // what a command has found on the node after a restart; never overdue
	open    int32       // how many commands were sent and are not answered yet, not counting releases
	run     int32       // the latest run of the node in which it had the token
	missed  int32       // the latest run of the node on which a restore has failed
	rivaled int32       // the run in which a successor of the node's server has had another token

	set time.Duration // the time from the start of the lease until the key's present TTL was sent
	ttl time.Duration // the key's present TTL; 0 if it is not known
	cut time.Duration // the shortest TTL that a late command may still set; 0 for none
}

// certainty tells whether a node has the token.
type certainty uint8

const (
	absent certainty = iota
	maybe
	present
)

// effect is what a command does to a token on a node.
type effect uint8

const (
	takes    effect = iota + 1 // stores the token if the keys are free
	extends                    // makes the token last for at least the TTL
	shortens                   // sets the token's TTL, even to a shorter TTL
	keeps                      // replaces the token with the hold for the rest of MinHold
	deletes
)

// delivery is how far a command got.
type delivery uint8

const (
	answered delivery = iota
	unsent
	cutOff // no reply will come, but the command may have run or may still run
)

// event is the end of one command on one node.
type event struct {
	effect      effect
	delivery    delivery
	outcome     wire.Outcome // Unknown without a reply, and for an error
	open        bool         // the command is counted in presence.open
	intercepted bool         // a hook of the client or the node's ACL has stopped the command
	several     bool         // the command had several keys, so a refusal may concern just one of the keys
	run         int32
	set, ttl    time.Duration
}

// after returns what is known after an event.
func (p presence) after(e *event) presence {
	if e.open {
		p.open--
	}
	hasRestarted := p.run > 0 && e.run > p.run
	if e.effect != deletes && (e.outcome == wire.Unknown || e.outcome == wire.Missing || hasRestarted) {
		p.failed = true
	}
	switch {
	case e.delivery == unsent:
		if e.effect != takes { // a node that missed a renewal does not count as a holder
			p.token = min(p.token, maybe)
		}
	case e.outcome == wire.Unknown:
		p.token, p.ttl = maybe, 0
	case e.effect == deletes:
		p.token = absent
	case e.outcome == wire.Done || e.outcome == wire.Healed:
		p.token, p.run, p.set, p.ttl = present, e.run, e.set, e.ttl
	case e.effect == takes: // the keys were not free, and nothing has changed
	case e.several:
		p.token, p.ttl = maybe, 0
	default:
		p.token, p.ttl = absent, 0
	}
	if e.effect == keeps {
		p.kept = p.token == present
	}
	if e.delivery == cutOff && e.effect != deletes {
		p.late = true
		p.stores = p.stores || e.effect == takes
	}
	if e.delivery == cutOff && e.effect == shortens {
		p.cut = p.trustedTTL(e.ttl)
	}
	return p
}

// mayHold reports whether the node has the token, or may have it now or later.
func (p presence) mayHold() bool { return p.token != absent || p.open > 0 || p.late }

// trustedTTL returns how long the node can be trusted to keep the key after it has confirmed ttl.
func (p presence) trustedTTL(ttl time.Duration) time.Duration {
	if p.cut > 0 {
		return min(ttl, p.cut)
	}
	return ttl
}

// debt is the kind of command that a node is owed.
type debt uint8

const (
	noDebt             debt = iota
	releaseNow              // a release, as soon as the node answers
	releaseUntilExpiry      // the same, but only until the key expires, because the previous command was intercepted
	releaseAgain            // another release after a delay, in case a late command has stored the token again
	holdNow                 // the hold, as soon as the node answers
	holdAgain               // the hold after a delay, because the node has refused the hold
)

// owed returns what the node is owed after event e, where p is the state after e. freed means that the token was
// released or rolled back.
func (p presence) owed(e *event, freed bool) debt {
	switch {
	case e.effect == keeps && !p.kept && !freed:
		if e.intercepted || e.delivery == answered && e.outcome != wire.Missing {
			return holdAgain
		}
		return holdNow
	case e.intercepted && !p.mayHold(): // no debt, as when an acquire and its rollback were both intercepted
	case e.effect == deletes && e.outcome == wire.Unknown, e.delivery == cutOff && freed:
		if e.intercepted {
			return releaseUntilExpiry
		}
		return releaseNow
	case e.effect == deletes && p.late:
		return releaseAgain
	}
	return noDebt
}

// learn records the end of a command on node i, and returns what the node is owed as a result. The caller holds l.mu.
func (l *Lease) learn(i int, e *event) debt {
	e.several = len(l.keys) > 1
	e.run = l.nodes.Guard.Identity(i).Runs
	l.on[i] = l.on[i].after(e)
	return l.on[i].owed(e, l.stage == freed)
}

// listDuty is what a release must do for the waiting list on its node. The zero value asks for nothing.
type listDuty struct {
	wakes  bool   // wake the first waiter
	leaves string // take this entry off the list
}

// maxRepeatedOffer is the most permits for which a rollback is repeated as long as its acquire may arrive. A silent gate is
// owed a release for each permit that it was offered, but has taken only one.
const maxRepeatedOffer = 16

// width returns how many keys each permit of the lease has.
func (l *Lease) width() int {
	n := 1
	for n < len(l.keys) && wire.KeyOf(l.storedKey(n)) != wire.KeyOf(l.storedKey(0)) {
		n++
	}
	return n
}

// owe enters what node i is owed in the node's ledger: the hold, or a release for each key. It enters no release if a
// later lease may have the same token (see value.go). The caller holds l.mu.
func (l *Lease) owe(i int, owed debt, list listDuty) {
	switch owed {
	case noDebt:
		return
	case holdNow, holdAgain:
		l.oweHold(i, owed)
		return
	}
	if l.repeats {
		return
	}
	if owed == releaseNow && l.defers {
		l.on[i].defers = true
		return
	}
	l.on[i].owes = true
	isLargeOffer := len(l.keys) > maxRepeatedOffer*l.width()
	for _, key := range l.keys {
		d := node.Debt{
			Key: key, Token: l.token, Expires: l.expiry(), Late: l.on[i].late, MayStore: l.on[i].stores && !isLargeOffer,
			Listed: list.wakes, Channel: list.leaves, Intercepted: owed == releaseUntilExpiry,
		}
		if l.reader {
			d.Args = l.share().ReleaseArgs(list.wakes)
		}
		if owed == releaseAgain {
			l.nodes.Node(i).OweAgain(d)
		} else {
			l.nodes.Node(i).Owe(d)
		}
	}
}

// expiry returns the instant by which the keys will have expired on every node if nothing more is sent, even on a
// node with a slow clock. The caller holds l.mu.
func (l *Lease) expiry() clock.Instant {
	return l.nodes.Now().Add(l.longest + l.table.cfg.Drift.Allowance(l.longest))
}

// forgot reports whether node i has restarted since it last had the token. The caller holds l.mu.
func (l *Lease) forgot(i int) bool {
	return l.on[i].run != l.nodes.Guard.Identity(i).Runs && l.nodes.Guard.StartedSince(i, l.start)
}
