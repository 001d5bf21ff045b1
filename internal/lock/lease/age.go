package lease

import (
	"maps"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// grantOrder links held leases of a Table in the order of their grants, so that the oldest is found without a
// search. The redsync adapter reads the Locker's Stats for each lock that it takes, so a search would delay acquires.
// The links are fields of the leases, and cost no allocation. Table.mu guards the list and the links.
type grantOrder struct{ oldest, newest *Lease }

func (o *grantOrder) add(l *Lease) {
	if o.newest == nil {
		o.oldest = l
	} else {
		o.newest.newer = l
	}
	l.older = o.newest
	o.newest = l
}

// remove does nothing if l is not in the list.
func (o *grantOrder) remove(l *Lease) {
	if l.older != nil {
		l.older.newer = l.newer
	} else if o.oldest == l {
		o.oldest = l.newer
	}
	if l.newer != nil {
		l.newer.older = l.older
	} else if o.newest == l {
		o.newest = l.older
	}
	l.older, l.newer = nil, nil
}

// age returns the time since the start of the lease that was granted first, and 0 if the list is empty.
func (o *grantOrder) age(now clock.Instant) time.Duration {
	if o.oldest == nil {
		return 0
	}
	return now.Since(o.oldest.start)
}

// orderOf returns the list for l. The caller holds t.mu.
func (t *Table) orderOf(l *Lease) *grantOrder {
	if l.leads {
		return &t.leading
	}
	return &t.granted
}

// OldestAges returns the age of the first grant among the held leases of Lead, and among the other held leases. An age is 0 if
// there is no such lease.
func (t *Table) OldestAges() (leader, other time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.nodes.Now()
	return t.leading.age(now), t.granted.age(now)
}

// EachHeld calls visit for the leases that are held, in no particular order. It holds no mutex during a visit, so acquires go on.
// It leaves out leases that start meanwhile, or a key that is released and acquired again could be visited twice.
func (t *Table) EachHeld(visit func(key string, age time.Duration, leads bool)) {
	now := t.nodes.Now()
	visitIfHeld := func(l *Lease) {
		l.mu.Lock()
		isHeld := l.stage == held && !l.until.Over(now)
		l.mu.Unlock()
		if age := now.Since(l.start); isHeld && age >= 0 {
			visit(l.Key(), age, l.leads)
		}
	}
	t.mu.Lock()
	copies := slices.Concat(slices.Collect(maps.Values(t.copies))...) // unlike a map, their slices must not change during a loop
	for _, l := range t.leases {
		t.mu.Unlock()
		visitIfHeld(l)
		t.mu.Lock()
	}
	t.mu.Unlock()
	for _, l := range copies {
		visitIfHeld(l)
	}
}
