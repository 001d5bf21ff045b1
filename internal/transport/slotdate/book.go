package slotdate

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// Book keeps each slot's date: the time since which it has lost no key. The zero Book has no dates. It is safe for concurrent use.
type Book struct {
	mu        sync.Mutex    // guards the three fields below
	dates     *dates        // nil before the first call of Saw, and after Abandon
	firstLook clock.Instant // when Saw was first called; the times in dates are offsets from this instant
	abandoned bool

	// LatestLoad is nil unless the latest greeting has found a primary that has just loaded its data. Package cluster sets it.
	LatestLoad atomic.Pointer[Load]
}

// Load tells when a restarted primary has finished loading its data, which its uptime does not show.
type Load struct {
	EndedAfter clock.Instant // the primary was still loading at this instant or later

	// IsEvident reports that rivals will notice this primary, and wait until it serves keys. A rival tests only the primary
	// that has started last, so this one must refuse keys, and its uptime must be clearly the lowest.
	IsEvident bool
}

// Saw updates the dates with the result of a discovery that has ended before now. It must be called before the restart guard
// learns of any change that this discovery has found.
func (b *Book) Saw(t Topology, now clock.Instant) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.abandoned {
		return
	}
	isFirst := b.dates == nil
	if isFirst {
		b.firstLook = now
	}
	b.dates = b.dates.next(t, now.Ago(b.firstLook))
	if isFirst {
		b.dates.allowForPromotions(t, now)
	}
}

// Voted records which run has answered for a slot. If the latest discovery found another run owning the slot, the slot has no
// date until the next [Book.Saw]. A vote may rely on a date only if Date was called after Voted.
func (b *Book) Voted(slot int, run string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if o := b.ownerOf(slot); o != nil && o.Run != run {
		b.dates.ownerOf[slot] = noOwner
	}
}

// Abandon drops all dates for good. It is for a Cluster whose votes cannot be traced to a slot and a run. That
// refuses no key by itself, but a later restart or failover then pauses all slots.
func (b *Book) Abandon() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.abandoned = true
	b.dates = nil
}

// HasDates reports whether Saw has been called, and Abandon has not.
func (b *Book) HasDates() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dates != nil
}

// Date returns the time since which a slot has lost no key, if that is known. A failover counts as a loss if the clocks of
// the new primaries may make keys expire early by more than tolerance.
func (b *Book) Date(slot int, tolerance time.Duration) (date clock.Instant, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.ownerOf(slot)
	if o == nil || o.isSuspect {
		return date, false
	}
	return b.firstLook.Add(max(b.dates.dateOf[slot], o.lastLossyFailover(tolerance))), true
}

// UnprovedSince returns when the failover of a slot was seen, if it may still be proved to have lost nothing. The first proof may
// not be enough for a tolerance, because its questions wait behind the holders' restores, and so bound the clocks only loosely.
func (b *Book) UnprovedSince(slot int, tolerance time.Duration) (seen clock.Instant, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if o := b.ownerOf(slot); o != nil {
		if f := o.latestFailover(); f != nil && f.lead > tolerance {
			return b.firstLook.Add(f.at), true
		}
	}
	return seen, false
}

// Predecessor returns the run that a primary has replaced in a failover, or "", and when that was seen.
func (b *Book) Predecessor(s Server) (run string, seen clock.Instant) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if f := b.failoverTo(s); f != nil {
		return f.from.Run, b.firstLook.Add(f.at)
	}
	return "", seen
}

// Prove records what the two servers of a failover say, and reports whether that proves that no key was lost. The
// successor must have been asked after the former primary had answered. Further calls can narrow down how far the successor's
// clock may be ahead, and so how early keys may expire.
func (b *Book) Prove(former, successor Server) (proved bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f := b.failoverTo(successor)
	if f == nil {
		return false
	}
	lead := f.leadBy(former, successor)
	f.lead = min(f.lead, lead)
	return lead != unproved
}

func (b *Book) ownerOf(slot int) *owner {
	if b.dates == nil || b.dates.ownerOf[slot] == noOwner {
		return nil
	}
	return &b.dates.owners[b.dates.ownerOf[slot]]
}

func (b *Book) failoverTo(s Server) *failover {
	if b.dates == nil {
		return nil
	}
	for _, o := range b.dates.owners {
		if o.is(s) {
			return o.latestFailover()
		}
	}
	return nil
}
