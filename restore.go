package redlock

import (
	"slices"
	"sync"
	"time"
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
		if !n.isDown() {
			owed = restoreAll(n, owed)
		}
		_ = l.pause(l.life, pause)
	}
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
func restoreAll(n *node, locks []*Lock) (owed []*Lock) {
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
			k.checkGaps(false)
			k.mu.Unlock()
			if !tries[i].stored {
				owed = append(owed, k)
			}
		}
	}
	return owed
}
