package redlock

import (
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/guard"
)

const (
	restoreBatch    = 2048 // under way to one node; renewals queue behind no more than these
	restorePauseMin = 5 * time.Millisecond
	restorePauseMax = 100 * time.Millisecond
)

// restore puts the keys of all held locks back on a node that has started, those that end first
// first. It goes on until each lock is restored or over, the node starts again, or the Locker is
// closed. A restore is not a renewal: it moves no until, and is no vote.
func (l *Locker) restore(n *node, run int32) {
	owed := slices.DeleteFunc(l.locks(), func(k *Lock) bool { return !l.guard.StartedSince(n.Index, k.begun) })
	if locks := slices.Clone(owed); len(locks) > 0 {
		l.spawn(func() error { l.findHandedOn(n, locks); return nil })
	}
	for pause := restorePauseMin; len(owed) > 0; pause = min(2*pause, restorePauseMax) {
		if l.life.Err() != nil || l.guard.Identity(n.Index).Runs != run {
			return
		}
		first := pause == restorePauseMin
		if first || !n.isDown() {
			owed = restoreAll(n, run, owed)
		}
		if missed := owed; first && len(missed) > 0 {
			l.spawn(func() error { l.endUnrestored(n, run, missed); return nil })
		}
		_ = l.pause(l.life, pause)
	}
}

// endUnrestored judges the locks whose first restore has failed, just before other clients may count the
// node's vote. The next restore would be too late for that, since the key can become free at any moment.
func (l *Locker) endUnrestored(n *node, run int32, locks []*Lock) {
	for l.guard.Identity(n.Index).Runs == run {
		left := l.exposedAt(n.Index).Left(l.clock()) // it moves while the node loads its data
		if left <= 0 {
			break
		}
		if l.pause(l.life, left) != nil {
			return
		}
	}
	for _, k := range locks {
		k.mu.Lock()
		k.checkGaps(false)
		k.mu.Unlock()
	}
}

// exposedAt returns the earliest time at which another client counts node i's vote after a common restart.
func (s *nodeSet) exposedAt(i int) clock.Instant {
	return s.guard.Identity(i).Exposed.Add(-2 * s.drift.allowance(guard.Grace))
}

// isExposed reports whether node i still lacks the token after a failed restore, and the time for that is
// over. The caller holds t.mu.
func (t *token) isExposed(i int) bool {
	return t.on[i].missed == t.guard.Identity(i).Runs && t.forgot(i) && t.exposedAt(i).Over(t.clock())
}

// findHandedOn asks the nodes that did not restart with n whether these locks are still ours. One
// that was resumed or released elsewhere would win its key back node by node in a rolling restart.
func (l *Locker) findHandedOn(n *node, locks []*Lock) {
	_ = l.pause(l.life, 2*watchPeriod) // by then we know which nodes have restarted
	if !l.guard.Identity(n.Index).Together {
		l.verify(locks, 0)
	}
}

// restoreAll tries once to restore each lock, and returns those that are still owed.
func restoreAll(n *node, run int32, locks []*Lock) (owed []*Lock) {
	for batch := range slices.Chunk(locks, restoreBatch) {
		var group sync.WaitGroup
		group.Add(len(batch))
		tries := make([]healing, len(batch))
		for i, k := range batch {
			tries[i] = healing{token: &k.token, node: n.Index, plain: len(k.keys) == 1 && k.fence == 0, group: &group}
			tries[i].submit()
		}
		group.Wait()
		for i, k := range batch {
			k.mu.Lock()
			if !tries[i].stored {
				k.on[n.Index].missed = max(k.on[n.Index].missed, run)
				owed = append(owed, k)
			}
			k.checkGaps(false)
			k.mu.Unlock()
		}
	}
	return owed
}
