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

// slewFactor is the least part of a TTL that is taken off a validity. By default, chrony corrects a clock by running it
// up to a twelfth (8.3 %) fast or slow.
const slewFactor = 0.09

// drift allows for clocks that run at different rates. A node expires a key by its own clock, so the holder must stop a
// little before the TTL is over by the client's:
//
//	validity = ttl − elapsed − margin
//
// With the defaults of 9 % and 2 ms, a TTL of 10 s has a margin of 902 ms. If the quorum took 3 ms, 9.095 s are left.
//
// Whatever converts between a TTL and a validity uses the margin. Everything else uses the allowance, which is 1 % and
// 2 ms by default. With 9 %, the restart guard would pause for longer, restores would have less time, and fast clocks
// would go unreported. The guard needs no more, because the margin has already shortened the locks that it waits for.
//
// On Windows, a node's clock may move in steps of 15.6 ms. Only a TTL of 200 ms or more has a margin that covers such a step.
type drift struct {
	factor   float64       // of the TTL, for the difference in rate
	constant time.Duration // for the resolution of expiry on the nodes
	step     time.Duration // by which this system's clock may read late: one tick on Windows, and 0 elsewhere
	slew     float64       // the least factor of the margin: slewFactor, or 0 for the redsync adapter
}

// Until returns the last instant at which the holder may act. start was read before the TTL was sent to any
// node, so the time that the nodes took to answer is already part of it.
func (d drift) Until(start clock.Instant, ttl time.Duration) clock.Instant {
	return start.Add(ttl - d.Margin(ttl))
}

// Margin is what is taken off a TTL to give a validity. It is the allowance, with a factor of at least slew.
func (d drift) Margin(ttl time.Duration) time.Duration {
	d.factor = max(d.factor, d.slew)
	return d.Allowance(ttl)
}

// Allowance is factor × ttl + constant + step. It is rounded up, so rounding never extends the validity.
func (d drift) Allowance(ttl time.Duration) time.Duration {
	return time.Duration(math.Ceil(d.factor*float64(ttl))) + d.constant + d.step
}

// TTLFor returns the TTL that gives this validity, rounded up to whole milliseconds. A key that is stored
// again after a restart gets it.
func (d drift) TTLFor(validity time.Duration) time.Duration {
	ttl := float64(validity+d.constant+d.step) / (1 - max(d.factor, d.slew))
	return time.Duration(ttl).Truncate(time.Millisecond) + time.Millisecond
}

// Constant returns the constant of WithDrift, by which a TTL that a node reports may be off.
func (d drift) Constant() time.Duration { return d.constant }
