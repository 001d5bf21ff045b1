package lease

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// After a node has told of a flush, each held lease looks for its token, and ends if a quorum lacks it. A look stores nothing. To
// heal a minority at once could hide a rival that has come and gone, and would undo a flush of one node after another.

const (
	sampleSize     = 64
	lookSize       = 1024 // leases whose questions are sent together
	firstLookPause = 10 * time.Millisecond
)

// flushes is what a Table has heard from one node. One look serves all notices that came before it began.
type flushes struct {
	unserved atomic.Pointer[clock.Instant] // the first notice since the latest look began, or nil
	looking  chan struct{}                 // is a lock with room for one
}

// Look makes the leases look for their tokens, because n may have been flushed. It works in the background.
func (t *Table) Look(n *nodeset.Node) {
	t.notices.Add(1)
	f := &t.flushes[n.Index]
	if !f.unserved.CompareAndSwap(nil, new(t.nodes.Now())) {
		return
	}
	t.spawn(func() {
		f.looking <- struct{}{}
		var doubtful []*Lease
		if notice := f.unserved.Swap(nil); !t.isSpared(n, *notice) {
			doubtful = t.look(t.All())
		}
		<-f.looking
		t.lookAgain(doubtful)
	})
}

// lookAgain repeats a look that has lacked answers, because a slow flush leaves its node down for a moment.
func (t *Table) lookAgain(leases []*Lease) {
	limit := t.nodes.Now().Add(guard.Grace)
	for pause := firstLookPause; len(leases) > 0 && !limit.Over(t.nodes.Now()) && t.sleep(pause); pause += pause / 2 {
		leases = t.look(leases)
	}
}

// isSpared reports whether a sample of the leases shows that the flush has hit another database of n. In a Cluster, a sample
// would miss one shard of many.
func (t *Table) isSpared(n *nodeset.Node, notice clock.Instant) bool {
	sample := t.sample()
	if n.IsCluster() || len(sample) < sampleSize {
		return false
	}
	const mostMissing = sampleSize / 4 // n may have missed some acquires, and leases end meanwhile
	var kept, missing int
	counted := make([]bool, len(sample))
	t.inspect(sample, func(i int, readings []wire.Reading) (enough bool) {
		if l, r := sample[i], readings[n.Index]; r.Answered && !counted[i] {
			counted[i] = true
			if mayHaveFollowed := notice.Since(l.start) < t.nodes.Timeout(); mayHaveFollowed || l.isMissingIn(r) {
				missing++
			} else {
				kept++
			}
		}
		return missing > mostMissing || kept >= sampleSize-mostMissing
	})
	return kept >= sampleSize-mostMissing
}

// sample returns up to sampleSize random leases.
func (t *Table) sample() (sample []*Lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.leases {
		if sample = append(sample, l); len(sample) == sampleSize {
			break
		}
	}
	return sample
}

// look ends the leases whose token a quorum lacks. It returns those about which too few nodes have answered.
func (t *Table) look(leases []*Lease) (doubtful []*Lease) {
	for chunk := range slices.Chunk(leases, lookSize) {
		chunk = slices.DeleteFunc(chunk, func(l *Lease) bool { return l.Err() != nil })
		start, open, settled := t.nodes.Now(), len(chunk), make([]bool, len(chunk))
		t.inspect(chunk, func(i int, readings []wire.Reading) (enough bool) {
			if !settled[i] && chunk[i].endIfGone(readings, start) {
				settled[i] = true
				open--
			}
			return open == 0
		})
		for i, l := range chunk {
			if !settled[i] {
				doubtful = append(doubtful, l)
			}
		}
	}
	return doubtful
}

// inspect asks all nodes for the first key of each lease, and calls heed after each answer with all readings of that key.
func (t *Table) inspect(leases []*Lease, heed func(i int, readings []wire.Reading) (enough bool)) {
	t.nodes.InspectEach(len(leases), func(i int) (key, token string) { return leases[i].storedKey(0), leases[i].Token() }, heed)
}

// endIfGone ends the lease if a quorum lacks its token, by readings that were asked for at start. It returns false if that
// depends on a node that has not answered. A node that has restarted does not count, because the token is restored there.
func (l *Lease) endIfGone(readings []wire.Reading, start clock.Instant) (isSettled bool) {
	var lacking, silent int
	for i, r := range readings {
		if !r.Answered {
			silent++
		} else if l.isMissingIn(r) && !l.mayBeRestored(i, start) {
			lacking++
		}
	}
	if lacking < l.nodes.Quorum {
		return lacking+silent < l.nodes.Quorum
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkTime(l.nodes.Now())
	l.lose("its key is gone from a quorum, as after a flush (FLUSHDB or FLUSHALL)")
	return true
}

func (l *Lease) isMissingIn(r wire.Reading) bool {
	if l.reader {
		r = r.As(l.Token())
	}
	return r.Err == nil && r.Token != l.Token()
}

// hasMissedNotice reports whether a node may have been flushed since the round began. If the lease was not in the table yet, no look
// has covered it.
func (x *operation) hasMissedNotice() bool { return x.notices != x.lease.table.notices.Load() }
