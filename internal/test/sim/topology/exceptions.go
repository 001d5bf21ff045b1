package topology

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/test/fakesite"
)

// exception is a limit that the manual lists.
type exception struct {
	entry string // its page, its section and its words
	rules []string

	// covers reports whether the limit applies to a holder whose rival has got the key at an instant, or who has lost its lock then.
	covers func(c *checker, h *hold, at time.Time) bool
}

var exceptions = []exception{
	{"safety.md, Flushes: for some milliseconds", []string{OneHolder}, (*checker).isToldOfFlushAtOnce},
	{"safety.md, Flushes: no holder is told after redlock acquire has exited", []string{OneHolder}, (*checker).hasLeftBeforeFlush},
	{"safety.md, Flushes: as soon as the nodes answer again", []string{OneHolder, ResultIsTrue}, (*checker).isToldOfFlushAfterOutage},
	{"safety.md, Flushes: a restart or failover comes first", []string{OneHolder, ResultIsTrue}, (*checker).isFlushHidden},
	{"safety.md, Flushes: the key has moved to a Cluster's new shard", []string{OneHolder}, (*checker).isFlushOfNewShard},
	{"limits.md, The usual causes: a former primary that stays up", []string{OneHolder, ResultIsTrue}, (*checker).hasUninformedRival},
	{"limits.md, The usual causes: its holder has exited", []string{OneHolder}, (*checker).hasLeftWithStrayLock},
	{"limits.md, The usual causes: the holder's Sentinel does not know yet", []string{OneHolder}, (*checker).hasStrayLockBriefly},
	{"limits.md, Failovers: a Locker can miss two quick failovers", []string{OneHolder, ResultIsTrue}, (*checker).hasRivalThatMissedReturn},
	{"safety.md, Held locks: a restore within 0.9 s saves the lock", []string{LocksLive}, (*checker).missesRestart},
	{"limits.md, Failovers: the successor does not answer at once", []string{LocksLive}, (*checker).missesSuccessor},
	{"limits.md, Failovers: its primary is silent, or its slot is moving", []string{LocksLive}, (*checker).isSilentInAChange},
	{"sentinel-cluster.md: restarting a primary can cost its held locks", []string{LocksLive}, (*checker).restartsBesideSilentShard},
	{"limits.md, Cluster: while a slot moves, some kinds of lock fail", []string{LocksLive}, (*checker).isFencedInAMove},
}

// exceptionFor returns the first exception that covers a holder, or nil.
func (c *checker) exceptionFor(rule string, h *hold, at time.Time) *exception {
	for _, e := range exceptions {
		if slices.Contains(e.rules, rule) && e.covers(c, h, at) {
			return &e
		}
	}
	return nil
}

func (c *checker) isListed(rule string, h *hold, at time.Time) bool {
	return c.exceptionFor(rule, h, at) != nil
}

// isExcused is isListed, and counts the exception.
func (c *checker) isExcused(rule string, h *hold, at time.Time) bool {
	e := c.exceptionFor(rule, h, at)
	if e != nil {
		c.run.log("checker", "%s of %s is excused by %s", rule, h, e.entry)
		c.run.count("exception to " + rule + ": " + e.entry)
	}
	return e != nil
}

// flushBefore returns the first flush that has taken the key of h before an instant.
func (h *hold) flushBefore(at time.Time) (flush loss, ok bool) {
	for _, l := range h.losses {
		if l.cause == flushed && l.at.Before(at) {
			return l, true
		}
	}
	return flush, false
}

const (
	timeToStop       = 100 * time.Millisecond  // that rivals give a holder after a flush
	reconnectAndLook = 1500 * time.Millisecond // after an outage
	guardGrace       = 4 * time.Second         // a restore may come that long after a start: 2 s, after a Cluster's primary has rejoined
	discoveryPeriod  = 30 * time.Second        // a Locker looks for a Cluster's changes at least that often
)

// toldBy returns when the holder could first have looked for its key after a flush.
func (h *hold) toldBy(flush loss) (by time.Time, wasOutage bool) {
	by = flush.at.Add(timeToStop)
	for _, at := range h.impaired {
		if until := at.Add(reconnectAndLook); at.Before(by) && until.After(flush.at) {
			by, wasOutage = until.Add(timeToStop), true
		}
	}
	return by, wasOutage
}

func (*checker) isToldOfFlushAtOnce(h *hold, at time.Time) bool {
	flush, ok := h.flushBefore(at)
	return ok && h.ends.Sub(flush.at) <= timeToStop
}

func (*checker) hasLeftBeforeFlush(h *hold, at time.Time) bool {
	_, ok := h.flushBefore(at)
	return ok && h.hasLeft
}

func (*checker) isToldOfFlushAfterOutage(h *hold, at time.Time) bool {
	flush, ok := h.flushBefore(at)
	by, wasOutage := h.toldBy(flush)
	return ok && wasOutage && h.ends.Before(by)
}

// isFlushHidden reports whether the key's server has restarted or failed over before the holder could look. The holder then restores
// its key, or finds it on a replica that has missed the flush. If its primary has moved keys, any primary's change makes it restore.
func (c *checker) isFlushHidden(h *hold, at time.Time) bool {
	flush, ok := h.flushBefore(at)
	by, wasOutage := h.toldBy(flush)
	changes := h.hits
	if h.exported.Add(discoveryPeriod).After(flush.at) {
		changes = c.losses
	}
	if ok && c.isOfNewShard(h, flush) {
		by = flush.at.Add(discoveryPeriod)
	}
	isFirst := func(l loss) bool {
		isRestoreDue := flush.at.Sub(l.at) < timeToStop || (wasOutage || l.cause == failedOver) && flush.at.Sub(l.at) < guardGrace
		return l.cause != flushed && l.at.Before(by) && isRestoreDue
	}
	return ok && slices.ContainsFunc(changes, isFirst)
}

func (c *checker) isFlushOfNewShard(h *hold, at time.Time) bool {
	flush, ok := h.flushBefore(at)
	return ok && c.isOfNewShard(h, flush) && h.ends.Sub(flush.at) <= discoveryPeriod
}

// isOfNewShard reports whether a loss has hit a shard that has just joined, and to which the key has moved.
func (c *checker) isOfNewShard(h *hold, l loss) bool {
	return !h.moved.IsZero() && l.at.Sub(c.arrivals[l.servers[0]]) <= discoveryPeriod
}

// hasUninformedRival reports whether the former primary has granted the key to a rival who could not know of the failover yet.
func (*checker) hasUninformedRival(h *hold, at time.Time) bool {
	rival := h.rivalAt(at)
	isRecent := func(l loss) bool { return l.cause == failedOver && at.Sub(l.at) <= helloPeriod }
	return rival != nil && rival.isUninformed && (rival.hasLaggingSentinel || slices.ContainsFunc(rival.losses, isRecent))
}

// hasLeftWithStrayLock reports whether a process has got its lock from the former primary, which its only Sentinel still named, and
// has exited.
func (*checker) hasLeftWithStrayLock(h *hold, _ time.Time) bool {
	return h.hasLeft && h.isUninformed && h.hasLaggingSentinel
}

// hasStrayLockBriefly reports whether the holder has got its lock in the same way, and has stopped once its Sentinel knew better.
func (*checker) hasStrayLockBriefly(h *hold, _ time.Time) bool {
	return h.isUninformed && h.hasLaggingSentinel && h.ends.Sub(h.granted) <= helloPeriod+2*time.Second // its time for a restore
}

// rivalAt returns the rival that has got the key at an instant, or nil.
func (h *hold) rivalAt(at time.Time) *hold {
	for _, rival := range h.rivals {
		if rival.granted.Equal(at) {
			return rival
		}
	}
	return nil
}

// hasRivalThatMissedReturn reports whether the rival was running during two failovers within a minute, of which the second
// has taken the holder's key in the last 10 s. With one replica, each failover returns to the primary before the last.
func (c *checker) hasRivalThatMissedReturn(h *hold, at time.Time) bool {
	rival := h.rivalAt(at)
	return rival != nil && slices.ContainsFunc(h.losses, func(second loss) bool {
		isFirst := func(l loss) bool {
			return l.cause == failedOver && l.at.After(rival.process.opened) && l.at.Before(second.at) && second.at.Sub(l.at) < time.Minute
		}
		return second.cause == failedOver && at.Sub(second.at) <= 10*time.Second && c.run.site.Kind == fakesite.SentinelSet &&
			slices.ContainsFunc(c.losses, isFirst)
	})
}

// missesRestart reports whether the key's server has restarted, and the holder has then been unable to restore the key in time.
func (*checker) missesRestart(h *hold, at time.Time) bool {
	const safeTime = 900*time.Millisecond - samplePeriod
	return slices.ContainsFunc(h.hits, func(l loss) bool {
		isRepeated := slices.ContainsFunc(h.hits, func(next loss) bool { // so soon that the server has hardly served keys in between
			return next.cause == restarted && next.at.After(l.at) && timeIn(h.away, l.at, next.at) >= next.at.Sub(l.at)-2*samplePeriod
		})
		isLate := isRepeated || timeIn(h.unreached, l.at, l.at.Add(guardGrace)) >= safeTime
		return l.cause == restarted && isLate && h.isSoonAfter(l, at)
	})
}

// restartsBesideSilentShard reports whether a Cluster's primary has restarted without the key while another was silent, which holds
// up the restores for both.
func (c *checker) restartsBesideSilentShard(h *hold, at time.Time) bool {
	return c.run.site.Kind == fakesite.Cluster && slices.ContainsFunc(h.losses, func(l loss) bool {
		return l.cause == restarted && at.Sub(l.at) < guardGrace && timeIn(h.degraded, l.at, at) > 0
	})
}

// isFencedInAMove reports whether a fenced lock could not be renewed, because its slot was moving or its shard away for too long.
func (*checker) isFencedInAMove(h *hold, at time.Time) bool {
	moving := timeIn(h.moving, at.Add(-h.ttl), at)
	return h.process.isFenced && moving > 0 && moving+timeIn(h.away, at.Add(-h.ttl), at) >= h.ttl*45/100
}

// missesSuccessor reports whether the key's server has failed over, and its successor has not answered the holder at once.
func (*checker) missesSuccessor(h *hold, at time.Time) bool {
	return slices.ContainsFunc(h.hits, func(l loss) bool {
		return l.cause == failedOver && timeIn(h.away, l.at, l.at.Add(2*time.Second)) > 0 && h.isSoonAfter(l, at)
	})
}

// isSoonAfter reports whether an instant follows a loss, or the outage that came with it, by less than a restore may take.
func (h *hold) isSoonAfter(l loss, at time.Time) bool {
	return l.at.Before(at) && (at.Sub(l.at) < guardGrace || timeIn(h.away, at.Add(-guardGrace), at) > 0)
}

// isSilentInAChange reports whether the holder's primary was away or its slot was moving when the lock ended, and the holder
// may just have learned that another primary has restarted or failed over.
func (c *checker) isSilentInAChange(h *hold, at time.Time) bool {
	isRecentChange := func(l loss) bool {
		isOwn := slices.ContainsFunc(h.hits, func(hit loss) bool { return hit.at.Equal(l.at) }) && h.moved.IsZero()
		return l.cause != flushed && !isOwn && l.at.Before(at) && at.Sub(l.at) < discoveryPeriod+guardGrace
	}
	return c.run.site.Kind == fakesite.Cluster && timeIn(slices.Concat(h.unreached, h.moving), at.Add(-2*time.Second), at) > 0 &&
		slices.ContainsFunc(c.losses, isRecentChange)
}
