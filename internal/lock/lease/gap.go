package lease

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node that has restarted lacks the token until the restore (restore.go). The restore goes to every restarted node,
// even to a node that never had the token. Other clients must not get the key on that node meanwhile:
//
//   - If the node has restarted alone, other clients ignore its vote for their own TTL or WithMaxTTL. All clients of
//     a key must agree on that duration, so the restore cannot be too late, unless the restore finds that another
//     client has the key all the same.
//   - If all nodes have restarted together, other clients count the nodes' votes after [guard.Grace]. Under
//     GuardBrief they do so after every restart. A node that is restored after the Grace has a gap, in which it may
//     have granted the key to another client.
//   - If another server has replaced the node, as in a failover, the replacement counts as a restart of all nodes. A
//     new Locker may not see the replacement, and then does not wait. So under GuardBrief, which is for a single
//     node, any other token on the node is taken to belong to a new holder.
//   - A Cluster begins a new run when any of its primaries changes. If the lease's slot is known to have kept the
//     token ([guard.Guard.HasKept]), there is nothing to restore, and no gap.
//
// A lease with gaps on a quorum is lost. Ending the lease cannot take back a grant to another client, but it tells
// the holder. A renewal that comes before the restore starts the restore, and does not treat the missing key as a
// loss, unless the guard is off and restarts go unnoticed. [guard.Identity] shows the instants of a restart on a
// timeline.

// restoration says whether the token came back to a node in time after the node's latest start. The deadlines RestoreBy
// and Exposed are fields of [guard.Identity].
type restoration uint8

const (
	inTime    restoration = iota // the token was back before RestoreBy, can still be back by then, or was never gone
	late                         // the restore found the key free, but only after RestoreBy
	overdue                      // a try has failed, the token is still missing, and Exposed has passed
	overtaken                    // another token was there, and may belong to a new holder
)

// restart says when other clients count a node's vote after the node's latest start.
type restart uint8

const (
	votesEarly restart = iota // after the Grace or sooner, at least for clients with other settings or knowledge
	votesLate                 // after a whole TTL, because the node has started alone
	unclear                   // other nodes have not told yet whether they have restarted too
)

// urgency tells [hasGap] how to judge a late restore while it is not known whether the node has restarted alone.
type urgency bool

const (
	mayWait    urgency = false // assume no gap for now, because the lease will be checked again
	mustDecide urgency = true  // assume a gap, because a renewal or a release is about to report success to the holder
)

// hasGap reports whether a node may have given the key to another client before it was restored.
func hasGap(token restoration, node restart, caller urgency) bool {
	switch {
	case token == inTime:
		return false
	case token == overtaken:
		return true
	case node == unclear:
		// Other clients do not wait until the restart is clear, and can take a key that is still missing at any moment.
		return caller == mustDecide || token == overdue
	default:
		return node == votesEarly
	}
}

// hasGapOn is hasGap for node i. The caller holds l.mu, here and in the other methods of Lease in this file.
func (l *Lease) hasGapOn(i int, caller urgency) bool {
	return hasGap(l.restorationOn(i), l.restartOf(i), caller)
}

func (l *Lease) restorationOn(i int) restoration {
	if found := l.on[i].found; found != inTime {
		return found
	}
	tryFailed := l.on[i].missed == l.nodes.Guard.Identity(i).Runs // on the node's present run
	if tryFailed && !l.noteIntact(i) && l.forgot(i) && l.table.exposedAt(i).Over(l.nodes.Now()) {
		return overdue
	}
	return inTime
}

// noteIntact reports whether node i is a Cluster that has kept the token. If so, it records that the node's present run has
// the token.
func (l *Lease) noteIntact(i int) bool {
	g, p, now := l.nodes.Guard, &l.on[i], l.nodes.Now()
	run := g.Identity(i).Runs // read before HasKept, whose answer may not hold for a run that begins later
	// One of several nodes may have missed so many renewals that its key has expired.
	hadToken := p.token == present || p.token == maybe && p.run > 0 && l.nodes.Len() == 1
	if !hadToken || !g.HasKept(i, guard.Request{TTL: l.ttl, Key: l.keyName(0)}, now.Since(l.start.Add(p.set)), now) {
		return false
	}
	p.run = run
	return true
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

// exposedAt returns the earliest time at which another client counts node i's vote after all nodes have restarted
// together. The other client's clock and our clock may each be off by the drift allowance.
func (t *Table) exposedAt(i int) clock.Instant {
	return t.nodes.Guard.Identity(i).Exposed.Add(-2 * t.cfg.Drift.Allowance(guard.Grace))
}

// noteGap records what a restore, a healing or a release has found on a node that has restarted since it had the
// token. If a restore finds another token, noteGap may record inTime, but [Lease.noteRestore] records a failed try, so
// the restore still becomes overdue.
func (l *Lease) noteGap(i int, outcome wire.Outcome) {
	id := l.nodes.Guard.Identity(i)
	isLate := id.RestoreBy.Over(l.nodes.Now())
	votedAtOnce := id.Replaced && l.nodes.Guard.Brief || id.Contested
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

// checkGaps ends the lease if a quorum has gaps, and so may have granted the key to another client. It is called
// after each try to restore, when a failed restore becomes overdue, and after each renewal. A won renewal passes
// mustDecide. If a quorum then has the token and no gap even in the worst case, the matter is settled, and checkGaps
// forgets the gaps on the other nodes.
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
