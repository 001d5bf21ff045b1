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

// probeMax is the longest time between two probes of a node that is down.
const probeMax = 2 * time.Second

const (
	grace       = 2 * time.Second        // for holders to restore their keys on nodes that started together
	uptimeGrain = 2 * time.Second        // a locker may date a start this much too late
	glance      = 500 * time.Millisecond // how often a holder looks at its time of day
)

// largestTTL is the longest TTL that any locker asks for.
func (p plan) largestTTL() time.Duration { return max(2*p.ttl, p.longTTL) }

// longestHold is the longest MinHold of an actor.
func (p plan) longestHold() time.Duration { return 2 * p.ttl }

// window is how long the restart guard withholds votes, by the locker's clock.
func (p plan) window() time.Duration { return p.largestTTL()*102/100 + 4*time.Millisecond }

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

// lag is the rate of the slowest locker's clock, in ppm.
func (p plan) lag() int { return slices.Min(p.lags) }

// longest is longer than any run.
func (p plan) longest() time.Duration {
	return time.Duration(p.operations) * (20*max(p.ttl, p.longTTL) + 10*time.Second)
}

// forgets reports whether a node may lose its data in a restart. With GuardAuto a single node may
// not, because a new Locker always takes it for a new deployment.
func (p plan) forgets(node int) bool {
	if p.unguarded {
		return node >= p.nodes-p.forgetful
	}
	return p.strict || p.nodes > 1
}

// spaced reports whether any two nodes must start at different times. GuardAuto takes nodes that
// start together for a new deployment. A power cut needs GuardStrict.
func (p plan) spaced() bool { return !p.strict && !p.unguarded }

// gap is the shortest time between two such starts:
//
//	3 s or 5 s         the guard tells them apart, with or without server_time_usec
//	4 client timeouts  the answers of both nodes may take so long, each behind a dial
//	2 % of the window  the clocks of two nodes may differ by so much
func (p plan) gap() time.Duration {
	grain := 5 * time.Second
	if p.modern {
		grain = 3 * time.Second
	}
	return grain + 4*p.clientTimeout() + p.window()*2/100
}
