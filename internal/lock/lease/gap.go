package lease

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node that has restarted lacks the token until the restore (restore.go). The restore goes to every restarted node,
// even to a node that never had the token. Other clients must not get the key on that node meanwhile:
//
//   - After a restart, other clients ignore the node's vote for their own TTL or WithMaxTTL. All clients of a key must
//     agree on that duration, so the restore cannot be too late. If the node has restarted alone, the lease relies on
//     that, unless the restore finds that another client has the key all the same.
//   - If the only node has restarted, or all together, no node is left that keeps out a client with GuardBrief, with a
//     shorter TTL, or of another library. So a node that is restored after more than 2 s ([guard.Grace]) has a gap, in
//     which it may have granted the key to such a client. Under GuardBrief, and on a node that was declared
//     intact before the restore, that holds for every restart.
//   - If another server has replaced the node, as in a failover, the replacement counts as a restart of all nodes. A
//     new Locker may not see the replacement, and then does not wait. So under GuardBrief, which is for a single
//     node, any other token on the node is taken to belong to a new holder, as it is on a successor whose pause is over.
//     After a crash, a holder has one try to confirm its key on the new primary, so a broken connection or a stall
//     beyond TimeForFirstRestore ends its locks.
//     If the new primary refuses writes, they also end if the crashed one was back just before it.
//   - A Cluster begins a new run when any of its primaries changes. If the lease's slot is known to have kept the
//     token ([guard.Guard.HasKept]), there is nothing to restore, and no gap.
//   - If shards have only joined or left a Cluster, no lock is restored, which would hide that its key has moved and been
//     flushed before this Locker knew where it was. The lease checks its token instead, as after a flush (flush.go).
//
// A lease with gaps on a quorum is lost. Ending the lease cannot take back a grant to another client, but it tells
// the holder. A renewal that comes before the restore starts the restore, and does not treat the missing key as a
// loss, unless the guard is off and restarts go unnoticed. [guard.Identity] shows the instants of a restart on a
// timeline.

// restoration says whether the token came back to a node in time after the node's latest start. A client with GuardBrief
// may begin to count the node's vote between the instants Exposed and RestoreBy of its [guard.Identity].
type restoration uint8

const (
	inTime          restoration = iota // the token was back in time, can still be back in time, or was never gone
	late                               // the restore found the key free, but another client may have held it meanwhile
	lateAndDeclared                    // like late, and the node was declared intact by then, so no rival had to wait
	overdue                            // a restore has failed, the token is still missing, and other clients may get the key now
	overtaken                          // another token was there, and may belong to a new holder
)

// hasGapOn reports whether node i may have given the key to another client. The caller holds l.mu, as for all Lease methods below.
func (l *Lease) hasGapOn(i int) bool { return l.isGap(i, l.restorationOn(i)) }

// isGap reports whether node i may have given the key to another client, if this is how its token came back.
func (l *Lease) isGap(i int, token restoration) bool {
	if l.doubted != 0 && l.doubted != l.runsOfDoubted() { // a further restart has wiped out what could have cleared the lease
		return true
	}
	switch token {
	case inTime:
		return false
	case overtaken, lateAndDeclared:
		return true
	}
	g := l.nodes.Guard
	return g.Brief || token == overdue && g.Identity(i).IsDeclared() || g.Identity(i).Replaced || !g.StartedAlone(i)
}

func (l *Lease) restorationOn(i int) restoration {
	if l.hasHadRival(i) {
		return overtaken
	}
	found := l.on[i].found
	// A harmless late restore of an earlier run must not hide that the token is missing now, while a declared run votes.
	mayBeOutdated := found == late && l.nodes.Guard.Identity(i).IsDeclared()
	if found != inTime && !mayBeOutdated {
		return found
	}
	tryFailed := l.on[i].missed == l.nodes.Guard.Identity(i).Runs // a restore has failed since the node's latest start
	if tryFailed && !l.noteIntact(i) && l.forgot(i) && l.table.exposedAt(i).Over(l.nodes.Now()) {
		return overdue
	}
	return found
}

// hasHadRival reports whether node i is a successor that has had another token when rivals could vote there. That takes the
// promotion's date, which is read only after the first restore. The rival may be gone by then.
func (l *Lease) hasHadRival(i int) bool {
	id := l.nodes.Guard.Identity(i)
	return l.on[i].rivaled == id.Runs && id.WasMetAfter(l.ttl)
}

// noteIntact reports whether node i is a Cluster on which the lock needs no restore. If so, it records that the node's present
// run has the token.
func (l *Lease) noteIntact(i int) bool {
	id := l.nodes.Guard.Identity(i) // read first, so that a restart after the call of HasKept is not recorded as harmless
	isIntact := l.nodes.Node(i).IsCluster() && id.HasOnlyMovedSlotsSince(l.on[i].run) || l.hasSlotKept(i)
	if isIntact {
		l.on[i].run = id.Runs
	}
	return isIntact
}

// hasSlotKept reports whether node i is a Cluster whose slot has lost no key since it got the token.
func (l *Lease) hasSlotKept(i int) bool {
	p, now := &l.on[i], l.nodes.Now()
	// A node that once had the token, and may still have it, counts only if it is the only node. With several nodes, the
	// others may have kept the lease alive while this node missed so many renewals that its key expired.
	hadToken := p.token == present || p.token == maybe && p.run > 0 && l.nodes.Len() == 1
	return hadToken && l.nodes.Guard.HasKept(i, guard.Request{TTL: l.ttl, Key: l.keyName(0)}, now.Since(l.start.Add(p.set)), now)
}

// exposedAt returns the earliest time at which a client with GuardBrief counts node i's vote after its latest
// start. The other client's clock and our clock may each be off by the drift allowance.
func (t *Table) exposedAt(i int) clock.Instant {
	return t.nodes.Guard.Identity(i).Exposed.Add(-2 * t.cfg.Drift.Allowance(guard.Grace))
}

// noteGap records what a restore, a healing or a release has found on a node that has restarted since it had the token. The
// holder has relied on the key until needed. A restore that was cut off has the outcome Unknown, and is judged as if it had
// stored the token, because its retry could not tell that token from one that the node has loaded from its disk.
// Another token that is found before the node's vote counts is recorded as inTime. That is safe, because [Lease.noteRestore]
// records the restore as failed, so the node counts against the lease unless a retry succeeds in time.
func (l *Lease) noteGap(i int, outcome wire.Outcome, needed clock.Instant) {
	id := l.nodes.Guard.Identity(i)
	isLate := id.RestoreBy.Over(needed)
	votedAtOnce := id.Replaced && l.nodes.Guard.Brief || id.Contested
	if id.Replaced && outcome == wire.OtherToken {
		l.on[i].rivaled = id.Runs
	}
	switch p := &l.on[i]; {
	case outcome == wire.Done && p.found == late && id.IsDeclared():
		// A late restore has stored the token, but its reply was lost, and with it the reply that showed the declaration.
		p.found = lateAndDeclared
	case outcome == wire.Done: // the token was there already, from the node's disk or from a restore that has been judged
	case outcome == wire.Unknown && p.found == overtaken:
	case outcome == wire.OtherToken && votedAtOnce:
		p.found = overtaken
	case !isLate:
		p.found = inTime
	case outcome == wire.OtherToken:
		p.found = overtaken
	case id.IsDeclared():
		p.found = lateAndDeclared
	default:
		p.found = late
	}
}

// checkKnownGaps is checkGaps for when no success is about to be reported, so that the verdict on a late restore can wait. A holder
// that was paused meets its near nodes first, and must not lose its lock before a distant one has told that it never restarted.
func (l *Lease) checkKnownGaps() {
	g, known, unclear := l.nodes.Guard, 0, 0
	for i := range l.on {
		token := l.restorationOn(i)
		if l.doubted == 0 {
			l.on[i].doubted = token != inTime
		}
		switch {
		case !l.isGap(i, token):
		case token == late && !g.Brief && !g.Identity(i).Replaced && g.AwaitsNews(i):
			unclear++
		default:
			known++
		}
	}
	switch {
	case known >= l.nodes.Quorum:
		l.checkGaps()
	case known+unclear < l.nodes.Quorum:
		l.doubted = 0
	case l.doubted == 0:
		l.doubted = l.runsOfDoubted()
	}
}

// checkGaps ends the lease if a quorum of the nodes may have a gap. It reports whether a quorum has the token and no gap.
func (l *Lease) checkGaps() (isSound bool) {
	gaps, sound := 0, 0
	for i, p := range l.on {
		id := l.nodes.Guard.Identity(i)
		awaitsDate := p.rivaled == id.Runs && id.Unrecorded != nil // see hasHadRival
		if l.hasGapOn(i) {
			gaps++
		} else if p.token == present && !l.forgot(i) && !awaitsDate {
			sound++
		}
	}
	if gaps >= l.nodes.Quorum {
		l.hadGap = true
		l.lose(l.whyGap())
	}
	return sound >= l.nodes.Quorum
}

// whyGap says what has happened to the nodes that have a gap.
func (l *Lease) whyGap() string {
	const outcome = ", and its key was not restored in time"
	for i := range l.on {
		switch id := l.nodes.Guard.Identity(i); {
		case !l.hasGapOn(i):
		case id.Change != "":
			return "the Cluster's primary " + id.Change + outcome
		case id.Replaced:
			return "the nodes restarted or failed over" + outcome
		}
	}
	return "the nodes restarted" + outcome
}

// forgetGaps is called after a won renewal if a quorum has the token and no gap. No other client can have had the lock then,
// so the gaps on the other nodes no longer matter.
func (l *Lease) forgetGaps() {
	l.doubted = 0
	for i := range l.on {
		l.on[i].found, l.on[i].rivaled = inTime, 0
	}
}

// HadGap reports whether a lease that has ended may have had a gap on a quorum. A late restore may have stored its token again,
// so the token on the nodes does not show that no other client has had the lock.
func (l *Lease) HadGap() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkGaps()
	return l.hadGap
}

func (l *Lease) runsOfDoubted() (runs int32) {
	for i, p := range l.on {
		if p.doubted {
			runs += l.nodes.Guard.Identity(i).Runs
		}
	}
	return runs
}
