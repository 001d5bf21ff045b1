package slotdate

import (
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// moment is an instant, counted from the first call of [Book.Saw].
type moment = time.Duration

const (
	longAgo moment = math.MinInt64
	noOwner        = -1
)

// dates holds the primary of each slot, and since when the slot has lost no key, in 160 KiB. Book.mu guards it.
type dates struct {
	owners   []owner
	ownerOf  [wire.Slots]int16  // an index into owners, or noOwner
	dateOf   [wire.Slots]moment // since when each slot has lost no key; failovers are judged separately (owner.failovers)
	missedAt moment             // when a discovery has last found an owner down or gone
}

// owner is a primary as it has last described itself.
type owner struct {
	Server
	name       string     // the server's ID in the Cluster, which outlasts a restart
	exportedAt moment     // since then, neither this server nor its predecessors have moved keys or slots to another shard
	failovers  []failover // the failovers that have led to this primary, the oldest first

	// isSuspect means that this owner has been silent since another primary was found newly started. Servers often restart
	// together, so until it answers, its slots count as if they may have lost keys.
	isSuspect bool
}

func newDates() *dates {
	d := &dates{missedAt: longAgo}
	for slot := range d.ownerOf {
		d.ownerOf[slot] = noOwner
	}
	return d
}

// next returns the dates after a discovery that has found t and ended before now. It does not change d, which is nil at first.
func (d *dates) next(t Topology, now moment) *dates {
	newDate := now
	if d == nil {
		d = newDates()
		newDate = t.latestStart(now)
	}
	next := newDates()
	next.missedAt = d.missedAt
	if slices.ContainsFunc(d.owners, t.lacks) {
		next.missedAt = now
	}
	hasNewcomer := false
	for _, p := range t.Primaries {
		o, former := d.recognize(p, t, now)
		o.name = p.Name
		o.isSuspect = false
		hasNewcomer = hasNewcomer || former == noOwner
		exportsLostAt := min(o.exportedAt, next.missedAt)
		for _, r := range p.Slots {
			for slot := r.First; slot <= r.Last; slot++ {
				date := newDate
				if former != noOwner && int(d.ownerOf[slot]) == former {
					date = d.dateOf[slot]
				}
				next.assign(slot, max(date, exportsLostAt))
			}
		}
		next.owners = append(next.owners, o)
	}
	for i, o := range d.owners {
		if t.lacks(o) {
			next.keepSilent(d, i, hasNewcomer)
		}
	}
	return next
}

// allowForPromotions makes the dates of the first look no earlier than the failovers before it, which may have lost keys. If any
// primary has ever exported keys, a slot may have belonged to another shard during such a failover.
func (d *dates) allowForPromotions(t Topology, firstLook clock.Instant) {
	mayHaveMoved := slices.ContainsFunc(t.Primaries, func(p Primary) bool { return p.hasEverExported() })
	for i, p := range t.Primaries {
		if p.Promoted == (clock.Instant{}) {
			continue
		}
		for slot, owner := range d.ownerOf[:] {
			if int(owner) == i || mayHaveMoved {
				d.dateOf[slot] = max(d.dateOf[slot], p.Promoted.Ago(firstLook))
			}
		}
	}
}

// assign gives a slot to the owner that the caller will append to d.owners next.
func (d *dates) assign(slot int, date moment) {
	d.ownerOf[slot] = int16(len(d.owners))
	d.dateOf[slot] = date
}

// recognize returns the updated record of the primary p, which belongs to t. former is the index in d.owners of the same
// primary, or of its predecessor in a failover, whose slots keep their dates under p. If there is neither, former is noOwner.
func (d *dates) recognize(p Primary, t Topology, now moment) (o owner, former int) {
	s := p.Server
	for i, was := range d.owners {
		switch {
		case s.is(was.Server):
			if s.HasExportedSince(was.Server) {
				was.exportedAt = now
			}
			was.Server = s
			return was, i
		case p.Name == was.name && s.Run != was.Run:
			// p has restarted. If it has loaded a snapshot, the next case could mistake it for a promoted replica of itself.
		case s.continues(was.Server) && t.lacks(was):
			return was.succeededBy(s, now), i
		}
	}
	o = owner{Server: s, exportedAt: longAgo}
	if s.hasEverExported() {
		o.exportedAt = now
	}
	return o, noOwner
}

// keepSilent copies owner i of former, a primary that has not answered, into d with those of its slots that no other primary
// has claimed. The silent primary may only be slow, or its successor may not have been found yet.
func (d *dates) keepSilent(former *dates, i int, isSuspect bool) {
	hasSlots := false
	for slot := range wire.Slots {
		if int(former.ownerOf[slot]) == i && d.ownerOf[slot] == noOwner {
			d.assign(slot, former.dateOf[slot])
			hasSlots = true
		}
	}
	if hasSlots {
		o := former.owners[i]
		o.isSuspect = o.isSuspect || isSuspect
		d.owners = append(d.owners, o)
	}
}

func (t Topology) lacks(o owner) bool {
	return !slices.ContainsFunc(t.Primaries, func(p Primary) bool { return p.is(o.Server) })
}

// latestStart returns when the youngest primary has started, at the latest.
func (t Topology) latestStart(now moment) moment {
	if t.Degraded {
		return now
	}
	start := longAgo
	for _, p := range t.Primaries {
		start = max(start, now-p.age)
	}
	return start
}
