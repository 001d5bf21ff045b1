package lease

import (
	"sync"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

const (
	// restoreBatch is the largest number of restores that are under way to one node, and so the largest number that a
	// renewal has to queue behind.
	restoreBatch = 2048

	// restoreProbe is the smallest batch size, which is used while a node accepts no restores.
	restoreProbe = 8
)

// backlog holds the leases that still have to be restored on one run of a node. The leases are tried in turn, in
// batches whose size depends on the progress of the previous batch. So a node that refuses every restore gets little
// traffic, however many leases there are: 80 requests a second, or 160 if each is repeated with the script. Holds have a
// separate backlog, which can double that traffic. Only the goroutine of [Table.restore] tries a backlog.
type backlog struct {
	node  *nodeset.Node
	run   int32 // the number of the node's run, which grows with each restart
	queue []unrestored
	size  int // the size of the next batch

	open     sync.WaitGroup // the restores that are under way
	answered chan struct{}  // has capacity 1, and is signalled whenever the node answers a restore
}

type unrestored struct {
	lease *Lease
	taken bool // the node has been seen to hold another token
}

func newBacklog(n *nodeset.Node, run int32, leases []*Lease) *backlog {
	b := &backlog{node: n, run: run, queue: make([]unrestored, len(leases)), size: restoreBatch}
	b.answered = make(chan struct{}, 1)
	for i, l := range leases {
		b.queue[i].lease = l
	}
	return b
}

func (b *backlog) isEmpty() bool { return len(b.queue) == 0 }

func (b *backlog) noteAnswer() {
	select {
	case b.answered <- struct{}{}:
	default:
	}
}

func (b *backlog) tryAll() (missed []*Lease) {
	for left := len(b.queue); left > 0; left -= restoreBatch {
		b.try(min(left, restoreBatch))
	}
	for _, u := range b.queue {
		missed = append(missed, u.lease)
	}
	return missed
}

func (b *backlog) trySome() bool { return b.try(min(len(b.queue), b.size)) > 0 }

// try restores the first n leases, and moves the leases that fail to the end of the queue. progress counts the leases that were
// restored, and those whose key was found to hold another token for the first time. The latter count because they show that the
// node works, and may accept the leases further back.
func (b *backlog) try(n int) (progress int) {
	batch := b.queue[:n]
	b.queue = b.queue[n:]
	b.open.Add(n)
	tries := make([]healing, n)
	for i, u := range batch {
		l := u.lease
		plain := len(l.keys) == 1 && l.fence == 0 && !l.reader // whether SET NX is enough; it would make a reader a writer
		tries[i] = healing{lease: l, node: b.node.Index, plain: plain, of: b}
		tries[i].submit()
	}
	b.open.Wait()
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

// noteRestore records a try to restore the lease on this run of node i, and ends the lease if a quorum was not
// restored in time.
func (l *Lease) noteRestore(i int, run int32, stored bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !stored {
		l.on[i].missed = max(l.on[i].missed, run)
	}
	l.checkKnownGaps()
}
