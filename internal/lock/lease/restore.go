package lease

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

// While the table has leases, each node is asked for its run_id twice a second. A new run_id starts a restore, which
// heals every lease on that node (heal.go). gap.go decides whether the restore came in time. A snapshot can bring back the key of a
// former holder. A later holder cannot restore its key there until that key expires, and loses its lock if this happens on a quorum.

const (
	restorePauseMin = 5 * time.Millisecond
	restorePauseMax = 100 * time.Millisecond
)

// watchNodes turns the nodes' watch for restarts on or off. The caller holds t.mu.
func (t *Table) watchNodes(on bool) {
	for _, n := range t.nodes.All() {
		n.Watch(on && !t.nodes.Guard.Off)
	}
}

// Restore puts the keys of all leases back on a node that has begun a new run: first the held leases, in the order in
// which they end, and then the holds that MinHold has left. It works in the background until each lease is restored
// or over, the node starts again, or the nodes are shut down. A restore is not a renewal: it does not change the
// validity of any lease, and is not a vote.
func (t *Table) Restore(n *nodeset.Node, run int32) {
	t.spawn(func() { t.restore(n, run) })
}

// spawn runs f on a goroutine that Close waits for. If the shutdown of the nodes has begun, f does not run.
func (t *Table) spawn(f func()) {
	t.nodes.Go(func() error {
		f()
		return nil
	})
}

func (t *Table) sleep(d time.Duration) bool { return t.nodes.Sleep(t.nodes.Context(), d) == nil }

func (t *Table) restore(n *nodeset.Node, run int32) {
	n.Restoring.Add(1)
	defer n.Restoring.Add(-1)
	held, kept := t.mayBeForgotten(n)
	if len(held) > 0 {
		leases := slices.Clone(held)
		t.spawn(func() { t.endTakenOver(n, leases) })
	}
	isOver := func() bool { return t.nodes.IsClosed() || n.Identity().Runs != run }
	if isOver() {
		return
	}
	// Try every held lease once, even if the node keeps failing, because the result of that try is needed to decide whether
	// the restart has cost the lease its quorum.
	locks, holds := newBacklog(n, run, held), newBacklog(n, run, kept)
	tried := make(chan struct{})
	if len(held) > 0 {
		t.spawn(func() { t.limitFirstTry(locks, held, tried) })
	}
	missed := locks.tryAll()
	close(tried)
	if len(missed) > 0 {
		t.spawn(func() { t.endUnrestored(n, run, missed) })
	}
	for pause := restorePauseMin; !isOver(); {
		if locks.isEmpty() && holds.isEmpty() {
			return
		}
		if !n.IsDown() {
			if locks.trySome() || holds.trySome() {
				continue
			}
		}
		t.sleep(pause)
		pause = min(2*pause, restorePauseMax)
	}
}

// limitFirstTry counts the first try to restore these leases as failed if the node stays silent before tried is closed. The
// node's own timeout would do that too, but rivals do not wait while a busy process stretches it. The try itself goes on.
func (t *Table) limitFirstTry(b *backlog, leases []*Lease, tried <-chan struct{}) {
	patience := t.nodes.TimeForFirstRestore(b.node, len(leases))
	for isSilent := false; !isSilent; {
		t.nodes.Pulse.Yield() // as the node's worker does before it sends
		select {
		case <-tried:
			return
		case <-b.answered:
		case <-time.After(patience):
			t.sleep(pulse.Period) // after a stop of this process, replies may have arrived unnoticed
			t.nodes.Pulse.Yield()
			isSilent = len(b.answered) == 0
		}
	}
	for _, l := range leases {
		l.noteRestore(b.node.Index, b.run, false) // this does no harm to a lease that has been restored
	}
	t.endUnrestored(b.node, b.run, leases)
}

// mayBeForgotten returns the leases whose token the present run of a node may lack, ordered by Until.
func (t *Table) mayBeForgotten(n *nodeset.Node) (held, holds []*Lease) {
	for _, l := range t.All() {
		l.mu.Lock()
		switch {
		case !t.nodes.Guard.StartedSince(n.Index, l.start):
		case l.stage == kept && !l.hasSlotKept(n.Index): // nobody checks a hold, and a shard that has left may have died with it
			holds = append(holds, l)
		case !l.noteIntact(n.Index):
			held = append(held, l)
		}
		l.mu.Unlock()
	}
	return held, holds
}

// endTakenOver asks the nodes whether they still have the tokens of these leases, and ends the leases that a quorum
// no longer has. Only the answers of nodes that did not restart with n count against a lease. Without this check, a
// lease that was resumed or released elsewhere would win its key back node by node in a rolling restart.
func (t *Table) endTakenOver(n *nodeset.Node, leases []*Lease) {
	t.sleep(time.Second) // by then each node has been asked twice whether it has restarted
	if t.nodes.Guard.HasElder(n.Index) {
		t.verify(leases, 0, (*Lease).keysInDoubt) // 0 means that our clock is not suspected of having fallen behind
	}
}

// endUnrestored waits until just before other clients may count the node's vote, and then ends the given leases if a quorum
// was not restored in time. It cannot wait for the next try to restore, since the key can become free at any moment.
func (t *Table) endUnrestored(n *nodeset.Node, run int32, leases []*Lease) {
	for n.Identity().Runs == run {
		// Other clients count the node's vote later if it takes long to load its data, so read that time again after each sleep.
		left := t.exposedAt(n.Index).Left(t.nodes.Now())
		if left <= 0 {
			break
		}
		if !t.sleep(left) {
			return
		}
	}
	for _, l := range leases {
		l.mu.Lock()
		l.checkKnownGaps()
		l.mu.Unlock()
	}
}
