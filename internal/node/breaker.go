package node

import (
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock/internal/wire"
)

const (
	probeBase    = 50 * time.Millisecond // delay before the second probe of a down node
	probeMax     = 900 * time.Millisecond
	steadyPeriod = 200 * time.Millisecond // a node that fails again within this time was not really up
	trialPeriod  = 2 * time.Second        // between two connections made beside a silent one
)

// breakWith opens the breaker: the node is down, and all calls fail.
func (n *Node) breakWith(why error, now time.Duration) {
	why = wire.Explain(why)
	if !n.down() && now-n.upSince >= steadyPeriod {
		n.failures = 0
	}
	n.probeAt = now + probeDelay(n.failures, rand.Float64())
	n.failures++
	was := n.fault
	n.mu.Lock()
	n.fault = why
	if was == nil {
		n.downAt = n.Clock()
	}
	n.mu.Unlock()
	n.introduce()
	n.rejectAll(why)
	if was == nil {
		n.Hooks.Down(why)
	}
}

// mend closes the breaker.
func (n *Node) mend(now time.Duration) {
	n.upSince = now
	if !n.down() {
		return
	}
	n.mu.Lock()
	n.fault = nil
	n.mu.Unlock()
	n.Hooks.Up(n.Clock().Since(n.downAt))
}

// down is for the worker. Only the worker writes fault, so it may read it without the lock.
func (n *Node) down() bool { return n.fault != nil }

// probeDelay returns how long to wait before the next probe. The first probe comes at once: one cut
// connection does not make a node bad. Then the delay doubles from 50 ms to 0.9 s. Jitter takes off
// up to half of it, so that several lockers do not probe in step.
func probeDelay(failures int, random float64) time.Duration {
	if failures == 0 {
		return 0
	}
	delay := min(probeMax, probeBase<<min(failures-1, 10))
	return delay/2 + time.Duration(random*float64(delay)/2)
}

// maxErrors is the number of errors in a row after which a node counts as refusing everything.
const maxErrors = 3

// judge notes whether the server answers every acquire and renewal with an error. It is called only
// on the goroutine that hands out the answers.
func (n *Node) judge(c *Call, reply wire.Value) {
	if c.Class != Acquire && c.Class != Renew || reply.Kind != wire.Failure && n.errors == 0 {
		return
	}
	refusing := n.refusing
	if err := reply.Err(); err == nil {
		n.errors, refusing = 0, nil
	} else if n.errors++; n.errors == maxErrors {
		refusing = wire.Explain(err)
	}
	if (refusing == nil) == (n.refusing == nil) {
		return
	}
	n.mu.Lock()
	n.refusing = refusing
	n.refuses.Store(refusing != nil)
	n.mu.Unlock()
	if n.Hooks.Refusing != nil {
		n.Hooks.Refusing(refusing)
	}
}
