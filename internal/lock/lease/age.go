package lease

import (
	"slices"
	"time"
)

// grantOrder links the held leases of a Table in the order of their grants, so that the oldest is found without a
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

// OldestAge returns the time since the start of the held lease that was granted first, and 0 if no lease is held.
func (t *Table) OldestAge() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.granted.oldest == nil {
		return 0
	}
	return t.nodes.Now().Since(t.granted.oldest.start)
}

// Held returns the leases that are held, in no particular order. Acquires wait only while it copies the table.
func (t *Table) Held() []*Lease {
	t.mu.Lock()
	leases := t.list()
	t.mu.Unlock()
	now := t.nodes.Now()
	return slices.DeleteFunc(leases, func(l *Lease) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.stage != held || l.until.Over(now)
	})
}
