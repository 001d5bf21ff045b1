package topology

import (
	"slices"
	"time"
)

// exception is a limit that the manual lists.
type exception struct {
	entry  string // its page and its first words
	rules  []string
	covers func(c *checker, h, rival *hold) bool // rival is nil for LocksLive
}

var exceptions = []exception{
	{"safety.md, Flushes: for some milliseconds", []string{OneHolder}, func(_ *checker, h, rival *hold) bool {
		flush, ok := h.flushBefore(rival)
		return ok && h.ends.Sub(flush.at) <= 100*time.Millisecond
	}},
	{"safety.md, Flushes: in an outage, as soon as the nodes answer again", []string{OneHolder, ResultIsTrue}, (*checker).missesFlushInOutage},
	{"safety.md, Flushes: no holder is told after redlock acquire has exited", []string{OneHolder}, func(_ *checker, h, rival *hold) bool {
		_, ok := h.flushBefore(rival)
		return ok && h.hasLeft
	}},
	{"safety.md, Flushes: the key has moved to a Cluster's new shard", []string{OneHolder}, func(c *checker, h, rival *hold) bool {
		flush, ok := h.flushBefore(rival)
		return ok && c.arrivals[flush.servers[0]].After(h.granted) && h.ends.Sub(flush.at) <= 30*time.Second
	}},
	{"safety.md, Held locks: a holder that needs over 2 s gets ErrLost", []string{LocksLive}, (*checker).missesRestore},
}

// isExcused reports whether an exception covers what h and its rival have done against a rule, and counts that exception.
func (c *checker) isExcused(rule string, h, rival *hold) bool {
	for _, e := range exceptions {
		if slices.Contains(e.rules, rule) && e.covers(c, h, rival) {
			c.run.log("checker", "%s of %s is excused by %s", rule, h, e.entry)
			c.run.count("exception to " + rule + ": " + e.entry)
			return true
		}
	}
	return false
}

// flushBefore returns the latest flush that has taken the key of h before the rival got it.
func (h *hold) flushBefore(rival *hold) (flush loss, ok bool) {
	for _, l := range h.losses {
		if l.cause == flushed && l.at.Before(rival.granted) {
			flush, ok = l, true
		}
	}
	return flush, ok
}

// missesFlushInOutage reports whether the holder could at no time since the flush have connected and looked for its key.
func (*checker) missesFlushInOutage(h, rival *hold) bool {
	const reconnectAndLook = 1500 * time.Millisecond
	flush, ok := h.flushBefore(rival)
	latest, limit := flush.at, 100*time.Millisecond
	for _, at := range h.impaired {
		if at.After(flush.at.Add(-reconnectAndLook)) && at.Sub(latest) <= limit {
			latest, limit = at, reconnectAndLook
		}
	}
	return ok && limit == reconnectAndLook && h.ends.Sub(latest) <= limit
}

// missesRestore reports whether a primary has restarted, failed over or left, and the holder could then not ask for its key in time.
// In a Cluster that can be another primary, if the holder's own is silent (limits.md, Cluster).
func (c *checker) missesRestore(h, _ *hold) bool {
	const safeTime = 900 * time.Millisecond
	return slices.ContainsFunc(c.losses, func(l loss) bool {
		end := l.at.Add(3 * time.Second) // a Cluster's primary refuses keys for the first 2 s
		away := slices.DeleteFunc(slices.Clone(h.away), func(at time.Time) bool { return at.Before(l.at) || at.After(end) })
		return l.cause != flushed && l.at.After(h.granted) && l.at.Before(h.ends) && time.Duration(len(away))*samplePeriod >= safeTime
	})
}
