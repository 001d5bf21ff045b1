package redlock

import (
	"math"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	minTTL = 10 * time.Millisecond // below this, drift and one round trip leave nothing to hold
	maxTTL = 366 * 24 * time.Hour  // also keeps the sums here far from overflow
)

// drift is the allowance for clocks of nodes and client that run at different rates. It also covers
// the resolution of expiry on the nodes. It is factor × ttl + constant. This system's clock may
// read up to one step late, so the step is added.
type drift struct {
	factor   float64
	constant time.Duration
	step     time.Duration
}

// allowance is rounded up to the nanosecond. So rounding may shorten the validity, but never extend
// it.
func (d drift) allowance(ttl time.Duration) time.Duration {
	return time.Duration(math.Ceil(d.factor*float64(ttl))) + d.constant + d.step
}

// until returns the last instant of a lease. start is the time of its first send. With Left it
// gives the validity of the Redlock description: ttl − elapsed − drift.
func (d drift) until(start clock.Instant, ttl time.Duration) clock.Instant {
	return start.Add(ttl - d.allowance(ttl))
}

// ttlFor returns the TTL that gives this validity, rounded up to whole milliseconds.
func (d drift) ttlFor(validity time.Duration) time.Duration {
	ttl := float64(validity+d.constant+d.step) / (1 - d.factor)
	return wholeMillis(time.Duration(ttl)) + time.Millisecond
}

// lostTime returns how far a node's clock has run ahead, beyond the drift allowance. It is 0 or
// less if the clock is within the allowance. A command has set the life of a key to ttl. passed is
// the time since its first send; the node may have run it later. left is the life that the node
// still reports.
func lostTime(d drift, passed, ttl, left time.Duration) time.Duration {
	return ttl - passed - d.allowance(ttl) - left
}

// wholeMillis rounds ttl down to whole milliseconds, the unit on the wire.
func wholeMillis(ttl time.Duration) time.Duration { return ttl.Truncate(time.Millisecond) }

// nodeTimeoutFor limits a round to a quarter of the ttl. Otherwise a slow node could use up the
// validity granted by the quick ones.
func nodeTimeoutFor(timeout, ttl time.Duration) time.Duration { return min(timeout, ttl/4) }

// renewalDelay returns the time from the start of a lock's last round to its next automatic
// renewal. It is between 0.4 and 0.5 of the validity that the round gave. random, in [0, 1), keeps
// locks from renewing in step.
func renewalDelay(validity time.Duration, random float64) time.Duration {
	return validity/2 - time.Duration(random*float64(validity/10))
}

// timeLoss is what one round has found missing of a TTL.
type timeLoss struct {
	since   clock.Instant // when the TTL was set
	nodes   []int
	missing []time.Duration
}

// with returns a new timeLoss with one more node. l may be nil, and what it holds does not change.
func (l *timeLoss) with(node int, since clock.Instant, missing time.Duration) *timeLoss {
	if l == nil {
		l = &timeLoss{since: since}
	}
	return &timeLoss{l.since, append(l.nodes, node), append(l.missing, missing)}
}

// clockStep is time that a clock was found to have lost.
type clockStep struct {
	at   clock.Instant
	size time.Duration
}
