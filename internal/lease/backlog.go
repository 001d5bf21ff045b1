package lease

import (
	"sync"

	"github.com/redlock-go/redlock/internal/nodeset"
)

const (
	restoreBatch = 2048 // under way to one node; renewals queue behind no more than these
	restoreProbe = 8    // after a batch that has achieved nothing
)

// backlog is the leases that one run of a node still lacks. They are tried in turn, in batches that grow with the
// progress of the one before. So a node that refuses them all gets little traffic, however many there are.
type backlog struct {
	node  *nodeset.Node
	run   int32
	queue []unrestored
	size  int // of the next batch
}

type unrestored struct {
	lease *Lease
	taken bool // the node has been seen to hold another token
}

func newBacklog(n *nodeset.Node, run int32, leases []*Lease) *backlog {
	b := &backlog{node: n, run: run, queue: make([]unrestored, len(leases)), size: restoreBatch}
	for i, l := range leases {
		b.queue[i].lease = l
	}
	return b
}

func (b *backlog) isEmpty() bool { return len(b.queue) == 0 }

// tryAll tries each lease once, and returns those that are left.
func (b *backlog) tryAll() (missed []*Lease) {
	for left := len(b.queue); left > 0; left -= restoreBatch {
		b.try(min(left, restoreBatch))
	}
	for _, u := range b.queue {
		missed = append(missed, u.lease)
	}
	return missed
}

// trySome tries the next batch, and reports whether that has made progress.
func (b *backlog) trySome() bool { return b.try(min(len(b.queue), b.size)) > 0 }

// try restores the first n leases, and moves those that fail to the end. It returns how many have made progress. The
// first sight of another token counts as that, because the node works and may accept the leases behind.
func (b *backlog) try(n int) (progress int) {
	batch := b.queue[:n]
	b.queue = b.queue[n:]
	var group sync.WaitGroup
	group.Add(n)
	tries := make([]healing, n)
	for i, u := range batch {
		l := u.lease
		plain := len(l.keys) == 1 && l.fence == 0 && !l.reader // SET NX would make a writer of a reader
		tries[i] = healing{lease: l, node: b.node.Index, plain: plain, group: &group}
		tries[i].submit()
	}
	group.Wait()
	for i, u := range batch {
		h := &tries[i]
		u.lease.noteRestore(b.node.Index, b.run, h.stored)
		newlyTaken := h.taken && !u.taken
		if h.stored || newlyTaken {
			progress++
		}
		if !h.stored {
			b.queue = append(b.queue, unrestored{lease: u.lease, taken: u.taken || h.taken})
		}
	}
	b.size = min(max(restoreProbe, 4*progress), restoreBatch)
	return progress
}

// noteRestore records a try to restore the lease on this run of node i, and ends the lease if it is too late.
func (l *Lease) noteRestore(i int, run int32, stored bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !stored {
		l.on[i].missed = max(l.on[i].missed, run)
	}
	l.checkGaps(mayWait)
}
