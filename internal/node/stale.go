package node

import "github.com/redlock-go/redlock/internal/clock"

// A node may come back while this process is frozen, as cloud platforms do to a function between requests. The first
// call after that would be quicker than any dial, so it waits for one instead of failing with the old fault.

// staleAfter is a gap between two turns of a worker that shows a freeze. While its node is down, it takes a turn at
// least every [probeMax].
const staleAfter = 2 * probeMax

// faultIsStale reports whether this process has stood still since the node was last known to be down. The caller holds
// n.mu, or is the worker.
func (n *Node) faultIsStale(now clock.Instant) bool { return now.Since(n.faultAt) >= staleAfter }

// blamed reports whether the node is down, and no call waits for the outcome of a dial.
func (w *worker) blamed() bool { return w.down() && !w.rechecking }

// reviewFault keeps the fault of a down node fresh. If it is too late for that, the node gets a node timeout to connect.
func (w *worker) reviewFault(now moment) {
	switch {
	case !w.blamed():
	case !w.faultIsStale(now.clock):
		w.mu.Lock()
		w.faultAt = now.clock
		w.mu.Unlock()
	default:
		w.rechecking = true
		w.dialAt = now.pulse
		w.connectBy = now.pulse + w.Timeout
		if !w.dialer.full() {
			w.dial(now) // beside any earlier dial, whose failure then does not count
		}
	}
}
