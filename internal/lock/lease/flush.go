package lease

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/wire"
)

// After a node has told of a flush, each held lease checks its token, and ends if a quorum lacks it. A check stores nothing. To
// heal a minority at once could hide a rival that has come and gone, and would undo a flush of one node after another.
//
// Unlike [Table.verify], a check sends the questions of many leases together, and ignores TTLs and the answers of replicas. It
// follows each new connection and each flush of another database, so it ends a lease only if a rival could win a quorum.

const (
	sampleSize      = 64
	checkSize       = 1024 // leases whose questions are sent together
	firstCheckPause = 10 * time.Millisecond
	lastCheckPause  = 500 * time.Millisecond
)

// flushes is what a Table has heard from one node. One check serves all notices that came before it began.
type flushes struct {
	unserved atomic.Pointer[clock.Instant] // the first notice since the latest check began, or nil
	checking chan struct{}                 // is a lock with room for one
}

// unsettled is the leases whose check has lacked answers. One goroutine repeats it for all of them.
type unsettled struct {
	mu         sync.Mutex
	leases     map[*Lease]bool
	isRepeated bool
}

// add reports whether the caller must repeat the check, because no goroutine is doing that.
func (u *unsettled) add(leases []*Lease) (mustRepeat bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, l := range leases {
		u.leases[l] = true
	}
	mustRepeat = len(leases) > 0 && !u.isRepeated
	u.isRepeated = u.isRepeated || mustRepeat
	return mustRepeat
}

// take empties the set. If it returns no lease, the caller must stop repeating.
func (u *unsettled) take() []*Lease {
	u.mu.Lock()
	defer u.mu.Unlock()
	leases := slices.Collect(maps.Keys(u.leases))
	u.leases, u.isRepeated = make(map[*Lease]bool), len(leases) > 0
	return leases
}

// OnFlush makes the leases check their tokens, because n may have been flushed. It works in the background.
func (t *Table) OnFlush(n *nodeset.Node) {
	t.notices.Add(1)
	f := &t.flushes[n.Index]
	if !f.unserved.CompareAndSwap(nil, new(t.nodes.Now())) {
		return
	}
	t.spawn(func() {
		f.checking <- struct{}{}
		var doubtful []*Lease
		if notice := f.unserved.Swap(nil); !t.isSpared(n, *notice) {
			doubtful = t.checkTokens(t.All())
		}
		<-f.checking
		t.recheckTokens(doubtful)
	})
}

// recheckTokens checks these leases until each is settled or has ended, or leaves them to the goroutine that is doing so. It begins
// quickly, because a slow flush leaves its node down for a moment. It never gives up, because a flush may come early in a long
// outage, and the key is free when that ends.
func (t *Table) recheckTokens(doubtful []*Lease) {
	if mustRepeat := t.unsettled.add(doubtful); !mustRepeat {
		return
	}
	for pause := firstCheckPause; t.sleep(pause); pause = min(2*pause, lastCheckPause) {
		leases := t.unsettled.take()
		if len(leases) == 0 {
			return
		}
		t.unsettled.add(t.checkTokens(leases))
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

// checkTokens ends the leases whose token a quorum lacks. It returns those about which too few nodes have answered.
func (t *Table) checkTokens(leases []*Lease) (doubtful []*Lease) {
	for chunk := range slices.Chunk(leases, checkSize) {
		chunk = slices.DeleteFunc(chunk, func(l *Lease) bool { return l.Err() != nil })
		open, settled, runs := len(chunk), make([]bool, len(chunk)), make([]askedRuns, len(chunk))
		for i, l := range chunk {
			runs[i] = l.runsToAsk()
		}
		t.inspect(chunk, func(i int, readings []wire.Reading) (enough bool) {
			if !settled[i] && chunk[i].endIfGone(readings, runs[i]) {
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

// inspect asks all nodes for the first key of each lease, and calls onReply after each answer with all readings of that key.
func (t *Table) inspect(leases []*Lease, onReply func(i int, readings []wire.Reading) (enough bool)) {
	t.nodes.InspectEach(len(leases), func(i int) (key, token string) { return leases[i].storedKey(0), leases[i].Token() }, onReply)
}

// endIfGone ends the lease if a quorum lacks its token. It returns false if that depends on a node that has not answered, or
// whose reading may have come before a restore.
func (l *Lease) endIfGone(readings []wire.Reading, asked askedRuns) (isSettled bool) {
	var lacking, silent int
	for i, r := range readings {
		switch isMissing := l.isMissingIn(r); {
		case !r.Answered, isMissing && l.mayPrecedeRestore(i, asked):
			silent++
		case isMissing:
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

// hasMissedNotice reports whether a node may have been flushed since the round began. If the lease was not in the table yet, no check
// has covered it.
func (x *operation) hasMissedNotice() bool { return x.notices != x.lease.table.notices.Load() }
