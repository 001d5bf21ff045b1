package lease

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node that has restarted lacks the token until the restore (restore.go), which goes to every such node, even if it
// never had the token. Other clients must not get the key there meanwhile:
//
//   - If the node has restarted alone, they ignore its vote for their own TTL or WithMaxTTL. All clients of a key must
//     agree on that, so the restore cannot be too late, unless it finds that one of them has the key all the same.
//   - If all nodes have restarted together, they count their votes after [guard.Grace]. Under GuardBrief that goes for
//     every restart. A node that is restored later has a gap, in which it may have granted the key to another client.
//   - If another server has replaced the node, as in a failover, it counts like a common restart. A new Locker cannot
//     see that and does not wait at all, so under GuardBrief, which is for a single node, any other token is a holder's.
//
// A lease with gaps on a quorum is lost. That cannot undo a second grant, but it tells the holder. A renewal that comes
// before the restore starts it, and does not take the missing key for a loss, unless the guard is off and restarts go
// unnoticed. [guard.Identity] has the instants of a restart on a timeline.

// restoration is how the token has come back to a node after its latest start.
type restoration uint8

const (
	inTime    restoration = iota // before RestoreBy, or that is still possible, or it never was gone
	late                         // the key was free, but only after RestoreBy
	overdue                      // a try has failed, the token is still missing, and Exposed has passed
	overtaken                    // another token was there, and may be that of a new holder
)

// restart is what other clients make of a node's latest start.
type restart uint8

const (
	votesEarly restart = iota // after the Grace or sooner, at least for clients with other settings or knowledge
	votesLate                 // after a whole TTL, because it has started alone
	unclear                   // other nodes have not told yet whether they have restarted too
)

// urgency says what an unclear restart means to the caller.
type urgency bool

const (
	mayWait    urgency = false // it will look again
	mustDecide urgency = true  // it is about to tell the holder that all is well, so it assumes the worst
)

// hasGap reports whether a node may have given the key to another client before it was restored.
func hasGap(token restoration, node restart, caller urgency) bool {
	switch {
	case token == inTime:
		return false
	case token == overtaken:
		return true
	case node == unclear:
		// Other clients do not wait until we know, and a key that is still missing can be theirs at any moment.
		return caller == mustDecide || token == overdue
	default:
		return node == votesEarly
	}
}

// hasGapOn is hasGap for node i. The caller holds l.mu, here and in the other methods.
func (l *Lease) hasGapOn(i int, caller urgency) bool {
	return hasGap(l.restorationOn(i), l.restartOf(i), caller)
}

func (l *Lease) restorationOn(i int) restoration {
	if found := l.on[i].found; found != inTime {
		return found
	}
	tryFailed := l.on[i].missed == l.nodes.Guard.Identity(i).Runs // on the node's present run
	if tryFailed && l.forgot(i) && l.table.exposedAt(i).Over(l.nodes.Now()) {
		return overdue
	}
	return inTime
}

func (l *Lease) restartOf(i int) restart {
	g := l.nodes.Guard
	switch id := g.Identity(i); {
	case id.Together, id.Replaced, g.Brief:
		return votesEarly
	case g.StartedAlone(i):
		return votesLate
	default:
		return unclear
	}
}

// exposedAt returns the earliest time at which another client counts node i's vote after a common restart. Its clock
// and ours may each be off by the allowance.
func (t *Table) exposedAt(i int) clock.Instant {
	return t.nodes.Guard.Identity(i).Exposed.Add(-2 * t.cfg.Drift.Allowance(guard.Grace))
}

// noteGap records what a restore, a healing or a release has found on a node that has restarted since it had the token.
// Another token is a failed try as well, so one that counts as in time here still makes the restore overdue.
func (l *Lease) noteGap(i int, outcome wire.Outcome) {
	id := l.nodes.Guard.Identity(i)
	isLate := id.RestoreBy.Over(l.nodes.Now())
	votedAtOnce := id.Replaced && l.nodes.Guard.Brief
	switch p := &l.on[i]; {
	case outcome == wire.Done: // the token was there already, because the node has loaded it from its disk
		p.found = inTime
	case outcome == wire.OtherToken && votedAtOnce:
		p.found = overtaken
	case !isLate:
		p.found = inTime
	case outcome == wire.OtherToken:
		p.found = overtaken
	default:
		p.found = late
	}
}

// checkGaps ends the lease if a quorum may have granted its key meanwhile. It follows each try to restore, the time
// when a failed one becomes overdue, and each renewal. A won renewal must decide. If it finds a quorum sound even in the
// worst case, that settles the matter, and the gaps on the other nodes are forgotten.
func (l *Lease) checkGaps(caller urgency) {
	gaps, sound := 0, 0
	for i, p := range l.on {
		if l.hasGapOn(i, caller) {
			gaps++
		} else if p.token == present && !l.forgot(i) {
			sound++
		}
	}
	switch {
	case gaps >= l.nodes.Quorum:
		l.lose("the nodes restarted, and its key was not restored in time")
	case caller == mustDecide && sound >= l.nodes.Quorum:
		for i := range l.on {
			l.on[i].found = inTime
		}
	}
}
