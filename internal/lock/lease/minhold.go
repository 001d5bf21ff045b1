package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/transport/node"
	"github.com/redlock-go/redlock/internal/wire"
)

// A release within MinHold leaves a hold: a value that marks the job as finished. The process may exit right after
// the release, so the hold goes to every node, and then survives the restart of a minority without a restore.

func (l *Lease) holdToken() string {
	return wire.Released(cmp.Or(wire.OwnerOf(l.Token()), "redlock"), l.Token())
}

func (l *Lease) minHoldEnd() clock.Instant { return l.start.Add(l.minHold) }

// holdTTL returns the rest of MinHold, rounded up. It adds no drift allowance, because no work relies on a hold, and
// an allowance would make the hold last into the next period of a schedule.
func (l *Lease) holdTTL(now clock.Instant) time.Duration {
	return wholeMillis(max(0, l.minHoldEnd().Left(now))) + time.Millisecond
}

// holdMayBeOver reports whether MinHold is over or nearly so, so that a hold that Release has just stored may have expired.
func (l *Lease) holdMayBeOver(now clock.Instant) bool {
	return l.minHoldEnd().Left(now) <= l.table.cfg.Drift.Allowance(l.nodes.Timeout())
}

// beginHold begins the hold of a lease that has ended. The release round stores the hold only on the nodes that may have
// the token or have restarted, so beginHold records the hold as a debt for each other node. The caller holds l.mu.
func (l *Lease) beginHold() {
	l.stage = kept
	l.table.keep(l)
	for i, p := range l.on {
		if !p.mayHold() && !l.forgot(i) {
			l.oweHold(i, holdNow)
		}
	}
}

// planEndOfHold starts the timer that ends the hold. It is called after the rounds of the release. If the timer
// started earlier, the deletions at the end of a short hold could overtake those rounds, and hide whether the token
// was still there.
func (l *Lease) planEndOfHold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage != kept || l.nodes.IsClosed() {
		return
	}
	l.timer = time.AfterFunc(l.minHoldEnd().Left(l.nodes.Now()), func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.endHold()
	})
}

// oweHold records the hold as a debt, which node i is sent in the background. The caller holds l.mu.
func (l *Lease) oweHold(i int, owed debt) {
	d := node.Debt{Hold: &healing{lease: l, node: i, owed: true}, Expires: l.minHoldEnd()}
	if owed == holdAgain {
		l.nodes.Node(i).OweAgain(d)
	} else {
		l.nodes.Node(i).Owe(d)
	}
}

// spreadHolds tries for up to limit to store the holds of a closing Locker on all nodes that are up. It retries because
// a node may have refused a hold: when machines start a short job together, the token of a rival's failed attempt is often
// still on a node when the job ends.
func spreadHolds(leases []*Lease, limit time.Duration) {
	end := time.Now().Add(limit)
	for pause := time.Millisecond; time.Until(end) > 0; pause *= 2 {
		leases = slices.DeleteFunc(leases, (*Lease).spreadHold)
		if len(leases) == 0 {
			return
		}
		time.Sleep(min(pause, time.Until(end)))
	}
}

// spreadHold sends the hold to the working nodes that have not confirmed it. It returns true if no such node is left,
// or the hold is over.
func (l *Lease) spreadHold() (done bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stage != kept || l.minHoldEnd().Over(l.nodes.Now()) {
		return true
	}
	done = true
	for i, p := range l.on {
		hasHold := p.kept && !l.forgot(i)
		if hasHold || l.nodes.Node(i).Err() != nil {
			continue
		}
		done = false
		if p.open == 0 {
			l.heal(i)
		}
	}
	return done
}

// endHold ends the hold, and deletes the keys on the nodes where they may outlast the hold. If the release has found
// the lease lost, endHold deletes the keys everywhere, because they would be in the next holder's way. The caller
// holds l.mu.
func (l *Lease) endHold() {
	if l.stage != kept {
		return
	}
	l.stage = freed
	l.timer.Stop()
	l.table.remove(l)
	l.table.kept.Add(-1)
	for i, p := range l.on {
		confirmed := p.kept && !p.late && p.open == 0
		expiresByItself := confirmed && l.lossAtRelease == nil
		if expiresByItself || !p.mayHold() {
			continue
		}
		late := p.late || p.open > 0 || l.lossAtRelease != nil // after such a loss, the hold may outlast l.expiry
		for _, key := range l.keys {
			l.nodes.Node(i).Owe(node.Debt{Key: key, Token: l.token, Expires: l.expiry(), Late: late})
			l.nodes.Node(i).Owe(node.Debt{Key: key, Token: l.holdToken(), Expires: l.expiry(), Late: late})
		}
	}
}
