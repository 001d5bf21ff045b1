package sim

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/transport/address"
)

const defaultNodeTimeout = address.DefaultNodeTimeout

func (p plan) timeout() time.Duration {
	if p.nodeTimeout > 0 {
		return p.nodeTimeout
	}
	return defaultNodeTimeout
}

// isTight reports whether the lockers take only 1 % off a validity, like the redsync adapter. That is just what their clocks
// need, so these runs show small errors that the default of 9 % would hide.
func (p plan) isTight() bool { return chance(stream(p.seed, "margin"), 0.5) }

// validity is what a locker makes of a TTL, by its clock.
func (p plan) validity(ttl time.Duration) time.Duration {
	if p.isTight() {
		return ttl*99/100 - 2*time.Millisecond
	}
	return ttl*91/100 - 2*time.Millisecond
}

// probeMax is the longest time between two probes of a node that is down.
const probeMax = 2 * time.Second

const (
	grace        = 2 * time.Second        // the pause of GuardBrief, in which holders must restore their keys
	uptimeGrain  = 2 * time.Second        // a locker may date a start this much too late
	glance       = 500 * time.Millisecond // how often a holder looks at its time of day
	longestPause = 65 * time.Second       // after Open, no call waits for young nodes any longer
)

// largestTTL is the longest TTL that any locker asks for.
func (p plan) largestTTL() time.Duration { return max(2*p.ttl, p.longTTL) }

// longestHold is the longest MinHold of an actor.
func (p plan) longestHold() time.Duration { return 2 * p.ttl }

// window is how long the restart guard withholds votes, by the locker's clock.
func (p plan) window() time.Duration { return p.largestTTL()*102/100 + 4*time.Millisecond }

// pause is how long after a start of all nodes a locker may still withhold their votes, by its clock.
func (p plan) pause() time.Duration {
	if p.brief {
		return grace
	}
	return p.window() + uptimeGrain
}

// clientTimeout is how long a client of the Redis library waits for an answer.
func (p plan) clientTimeout() time.Duration { return max(1, time.Duration(p.lazy)) * p.timeout() }

// settling is how long a node may keep a released key after the last fault:
//
//	client timeout   the last command fails
//	probeMax         the worker asks the node again
//	client timeout   on a connection that broke long ago
//	probeMax         it asks once more
//	2 node timeouts  the answer comes, and the releases follow
//	2 node timeouts  they are repeated, since a late command may have followed them
//	node timeout     the repeated releases arrive
//
// A single message that the network kept for more than two node timeouts may store a key after
// that. The checker excuses such a key (checker.tooLate) only behind wrapped clients, whose sockets
// the library cannot reset, and not if the kernel has sent a failed attempt again after a partition. The
// episode "late command" checks how long that one may stay.
func (p plan) settling() time.Duration {
	return stretched(2*probeMax+2*p.clientTimeout()+5*p.timeout(), p.lag())
}

// undoing is how long the effect of a late command may last, if a message takes way.
func (p plan) undoing(way time.Duration) time.Duration {
	return stretched(2*p.timeout(), p.lag()) + 6*way
}

// lag is the rate of the slowest locker's clock, in ppm.
func (p plan) lag() int { return slices.Min(p.lags) }

// longest is longer than any run.
func (p plan) longest() time.Duration {
	return time.Duration(p.operations) * (20*max(p.ttl, p.longTTL) + 10*time.Second)
}

// forgets reports whether a node may lose its data in a restart.
func (p plan) forgets(node int) bool { return !p.unguarded || node >= p.nodes-p.forgetful }
