package slotdate

import (
	"math"
	"slices"
	"time"
)

// A former primary can continue as a replica without a full synchronization only if its successor has every one of
// its writes. Only the former primary shows that, because the successor looks the same after a failover that has lost
// writes. So the successor inherits the dates, but they do not count until that proof arrives.
//
// A key's expiry is replicated as a time of day, so a successor whose clock is ahead drops the key early. The proof
// therefore includes a bound on that lead, and each caller says how much it can tolerate.

const (
	unproved = time.Duration(math.MaxInt64)

	// maxFailovers is how many failovers of a shard are remembered.
	maxFailovers = 8
)

// failover is the promotion of a replica.
type failover struct {
	from Server        // the former primary
	at   moment        // when the successor was first seen
	lead time.Duration // the most by which the successor's clock is ahead; [unproved] if keys may have been lost
}

// continues reports whether s has taken up the replication history of the given primary, with or without its latest writes.
func (s Server) continues(was Server) bool {
	return was.history != "" && s.formerHistory == was.history
}

// succeededBy returns the record for s, the primary that has taken over the slots of o in a failover.
func (o owner) succeededBy(s Server, now moment) owner {
	next := owner{Server: s, exportedAt: o.exportedAt}
	isBackUnchanged := func(f failover) bool { return f.from.Run == s.Run && !s.HasExportedSince(f.from) }
	if s.hasEverExported() && !slices.ContainsFunc(o.failovers, isBackUnchanged) {
		next.exportedAt = now
	}
	next.failovers = append(slices.Clone(o.failovers), failover{from: o.Server, at: now, lead: unproved})
	if len(next.failovers) > maxFailovers {
		next.failovers = next.failovers[1:]
		next.failovers[0].lead = unproved // the dropped failover may have lost keys, so treat this later one as if it had
	}
	return next
}

// leadBy returns the most by which the successor's clock is ahead, or [unproved] unless the replies prove that f lost no key.
// The successor was asked after the former primary had answered, so the difference of their clocks is an upper bound.
func (f failover) leadBy(former, successor Server) time.Duration {
	switch {
	case former.Run != f.from.Run: // the former primary has restarted, perhaps from a snapshot without its last writes
	case !former.continues(f.from): // it has needed a full synchronization, or follows no other server yet
	case former.history != successor.history: // it is not a replica of the successor
	case former.HasExportedSince(f.from): // it may have moved keys to another shard, which the successor would not know
	case former.clock.IsZero() || successor.clock.IsZero():
	default:
		return max(0, successor.clock.Sub(former.clock))
	}
	return unproved
}

// lastLossyFailover returns the moment of the latest failover that may have lost keys, or whose clock lead, added to the leads
// of all later failovers, makes keys expire early by more than tolerance. If there is none, it returns longAgo.
func (o owner) lastLossyFailover(tolerance time.Duration) moment {
	for _, f := range slices.Backward(o.failovers) {
		if f.lead > tolerance {
			return f.at
		}
		tolerance -= f.lead
	}
	return longAgo
}

func (o owner) latestFailover() *failover {
	if len(o.failovers) == 0 {
		return nil
	}
	return &o.failovers[len(o.failovers)-1]
}
