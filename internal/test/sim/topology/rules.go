package topology

import (
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock"
)

// judge applies rules 1 to 3.
func (c *checker) judge() {
	for _, h := range c.holds {
		for _, rival := range h.rivals {
			if !c.isExcused(OneHolder, h, rival.granted) {
				c.run.violate(OneHolder, "%s has got the key %v before %s ended", rival, h.ends.Sub(rival.granted), h)
			}
			if h.reportsSuccess() && !c.isExcused(ResultIsTrue, h, rival.granted) {
				c.run.violate(ResultIsTrue, "%s reports success, although %s has had the key", h, rival)
			}
		}
		c.judgeFlush(h)
		if errors.Is(h.result, redlock.ErrLost) {
			c.judgeLoss(h)
		}
	}
}

func (h *hold) reportsSuccess() bool { return h.result == nil && !h.hasLeft }

// judgeFlush applies rules 1 and 2 as if a rival had got the key just after a flush, because few runs have one at that moment.
func (c *checker) judgeFlush(h *hold) {
	flush, ok := h.flushBefore(h.ends)
	if !ok || h.hasLeft {
		return
	}
	at := flush.at.Add(1)
	if !c.isListed(OneHolder, h, at) || h.reportsSuccess() && !c.isListed(ResultIsTrue, h, at) {
		c.run.violate(FlushIsNoticed, "%s has gone on for %v after a flush, with the result %v", h, h.ends.Sub(flush.at), h.result)
	}
}

// judgeLoss applies rule 3. A key that a restart has merely freed is no reason for a loss, because holders restore it, unless they
// do not know its shard yet.
func (c *checker) judgeLoss(h *hold) {
	c.run.count("lost locks")
	isGone := h.isStray || slices.ContainsFunc(h.losses, func(l loss) bool {
		return l.cause != restarted || l.isTaken || c.isOfNewShard(h, l)
	})
	away := timeIn(h.away, h.ends.Add(-h.ttl), h.ends)
	if !isGone && away < h.ttl*45/100 && !c.isExcused(LocksLive, h, h.ends) {
		c.run.violate(LocksLive, "%s could have kept its key, and lacked a quorum for only %v: %v", h, away, h.result)
	}
}

// timeIn returns the time that the samples between two instants stand for.
func timeIn(samples []time.Time, from, to time.Time) (sum time.Duration) {
	for _, at := range samples {
		if at.After(from) && at.Before(to) {
			sum += samplePeriod
		}
	}
	return sum
}
