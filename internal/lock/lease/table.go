package lease

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/pacer"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// Config holds what all leases of a Table share.
type Config struct {
	Drift          Drift
	Scripts        wire.Scripts
	Prefix         string        // the prefix that is added to every key
	MinTTL, MaxTTL time.Duration // the shortest and the longest TTL that any client may use

	Fencing   bool
	FenceLife time.Duration
	WallClock func() time.Time // the time of day, which is used for fences and tokens, and to notice a pause

	BackoffBase, BackoffMax time.Duration // the base and the maximum of the backoff after a failed renewal

	Lines   *waiting.Lines // the lines in which the callers of this process wait
	Channel string         // the channel on which the callers of this process are woken

	Observer Observer
	Error    func(keys []string, f *Failure) error // makes the error that users get; may retain the slice keys
}

// Drift allows for clocks that run at different rates.
type Drift interface {
	Allowance(ttl time.Duration) time.Duration                  // how far clocks normally drift apart during ttl
	Margin(ttl time.Duration) time.Duration                     // how much is taken off ttl; also covers a clock that is being corrected
	Constant() time.Duration                                    // the configured constant part of the allowance
	Until(start clock.Instant, ttl time.Duration) clock.Instant // start + ttl − margin
	TTLFor(validity time.Duration) time.Duration                // the inverse of Until, rounded up
}

// Observer is told what happens to leases. LockLost may be called with the mutex of the lease held.
type Observer interface {
	// ValuesOf returns the context to pass with the events of a lease that is acquired with ctx.
	ValuesOf(ctx context.Context) context.Context

	RenewalDone(ctx context.Context, r Renewal)
	LockLost(ctx context.Context, key string, err error)
	VoteWithheld(node, key string, reason error)
	NodeLostTime(node string, missing time.Duration)
	ClockLostTime(missing time.Duration)
}

// Table keeps the leases of one Locker from Begin to their end, so that it can restore, verify and close them. It is
// safe for concurrent use. Each lease in the table is either in leases or in copies. While the table has any lease,
// the nodes are watched for restarts.
type Table struct {
	cfg      Config
	nodes    *nodeset.Set
	rounds   *round.Runner
	renewals *pacer.Renewals[*Lease] // paces the automatic renewals

	// acquisitions and deletions hold rounds for reuse. Without these pools, rounds would be half of what a lease
	// allocates.
	acquisitions, deletions sync.Pool

	flushes   []flushes     // by node
	notices   atomic.Uint32 // how often any node may have been flushed
	unsettled unsettled
	outage    outage

	kept         atomic.Int32 // how many leases in the table are released, but within MinHold
	hasCopies    atomic.Bool  // set for good once handles may share a token; a release then ends the other handles too
	hasLeftLines atomic.Bool  // LeaveLines has been called, so local callers may wait at a gate for a local lease; never reset

	mu      sync.Mutex
	leases  map[string]*Lease  // the leases whose token no other handle has, by token
	copies  map[entry][]*Lease // the leases whose token other handles may have too, by first key and token
	granted grantOrder         // the same leases, except those that are released or belong to Lead
	leading grantOrder         // the held leases of Lead
	watcher *time.Timer        // the latest timer of [Table.watchClock], which looks for pauses of this machine, or nil
	doubted clockDoubt         // when our clock was last suspected of a pause, so that one pause is not handled twice

	watchesClock bool // the next check for a pause of this machine is scheduled; a check that finds no lease clears this field
}

type entry struct{ key, token string }

func NewTable(nodes *nodeset.Set, cfg Config) *Table {
	t := &Table{
		cfg: cfg, nodes: nodes, rounds: round.NewRunner(nodes),
		renewals: pacer.NewRenewals(nodes.Now,
			func(l *Lease) *int32 { return &l.renewal.position },
			func(l *Lease) { go l.autoRenew() }),
		leases: make(map[string]*Lease), copies: make(map[entry][]*Lease), flushes: make([]flushes, nodes.Len()),
	}
	t.unsettled.leases = make(map[*Lease]bool)
	for i := range t.flushes {
		t.flushes[i].checking = make(chan struct{}, 1)
	}
	return t
}

// StoredKeys returns keys as the nodes have them, with the prefix and sorted. Sorting makes callers with the same
// keys agree on the first key that is not free.
func (t *Table) StoredKeys(keys []string) []string {
	stored := make([]string, len(keys))
	for i, key := range keys {
		stored[i] = t.cfg.Prefix + key
	}
	slices.Sort(stored)
	return stored
}

// Len returns how many leases are held.
func (t *Table) Len() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := len(t.leases)
	for _, handles := range t.copies {
		n += len(handles)
	}
	return max(0, n-int(t.kept.Load()))
}

// HeldSince returns the start of the held lease that has this token. ok is false if there is none, or if handles may
// share the token.
func (t *Table) HeldSince(token string) (start clock.Instant, ok bool) {
	t.mu.Lock()
	l := t.leases[token]
	t.mu.Unlock()
	if l == nil || l.Validity() == 0 {
		return start, false
	}
	return l.start, true
}

// All returns the leases that are held or within MinHold, ordered by Until.
func (t *Table) All() []*Lease {
	type dated struct {
		lease *Lease
		until clock.Instant
	}
	t.mu.Lock()
	leases := t.list()
	t.mu.Unlock()

	entries := make([]dated, 0, len(leases))
	for _, l := range leases {
		l.mu.Lock()
		if l.stage != acquiring { // a lease that fails to begin is in the table for a moment, but was never held
			entries = append(entries, dated{l, l.until})
		}
		l.mu.Unlock()
	}
	slices.SortFunc(entries, func(a, b dated) int { return cmp.Compare(a.until.Since(b.until), 0) })
	leases = leases[:0]
	for _, e := range entries {
		leases = append(leases, e.lease)
	}
	return leases
}

// list returns all leases in the table. The caller holds t.mu.
func (t *Table) list() []*Lease {
	leases := slices.AppendSeq(make([]*Lease, 0, len(t.leases)), maps.Values(t.leases))
	for _, handles := range t.copies {
		leases = append(leases, handles...)
	}
	return leases
}

// add puts l in the table. It refuses after the shutdown of the nodes, because Close may have emptied the table already.
func (t *Table) add(l *Lease) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.nodes.IsClosed() {
		return false
	}
	if t.isEmpty() {
		t.watchNodes(true)
	}
	if l.keepsToken {
		e := entry{l.storedKey(0), l.Token()}
		t.copies[e] = append(t.copies[e], l)
		t.hasCopies.Store(true)
	} else {
		t.leases[l.Token()] = l
	}
	t.orderOf(l).add(l)
	if !t.watchesClock {
		t.watchClock(t.nodes.Now(), t.cfg.WallClock())
	}
	return true
}

func (t *Table) remove(l *Lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.orderOf(l).remove(l)
	if !l.keepsToken {
		delete(t.leases, l.Token())
	} else {
		e := entry{l.storedKey(0), l.Token()}
		t.copies[e] = slices.DeleteFunc(t.copies[e], func(other *Lease) bool { return other == l })
		if len(t.copies[e]) == 0 {
			delete(t.copies, e)
		}
	}
	if t.isEmpty() {
		t.watchNodes(false)
	}
}

// keep notes that l is released, but stays in the table for the rest of its MinHold.
func (t *Table) keep(l *Lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.orderOf(l).remove(l)
	t.kept.Add(1)
}

// isEmpty reports whether the table has no lease. The caller holds t.mu.
func (t *Table) isEmpty() bool { return len(t.leases) == 0 && len(t.copies) == 0 }

// Close ends every lease as lost. Call it after the shutdown of the nodes. It waits up to limit for the calls under
// way, which may release their leases, and for the last holds to be stored.
func (t *Table) Close(limit time.Duration) {
	end := time.Now().Add(limit)
	leases := t.clear()
	for _, l := range leases {
		l.mu.Lock()
		l.beginClose()
		l.mu.Unlock()
	}
	t.nodes.AwaitCalls(limit)
	for _, l := range leases {
		l.mu.Lock()
		l.endByClose()
		l.mu.Unlock()
	}
	spreadHolds(leases, min(t.nodes.Timeout(), time.Until(end)))
}

func (t *Table) clear() []*Lease {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.watcher != nil {
		t.watcher.Stop()
	}
	leases := t.list()
	t.leases, t.granted, t.leading = nil, grantOrder{}, grantOrder{}
	clear(t.copies)
	return leases
}
