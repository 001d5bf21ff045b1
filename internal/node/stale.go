package node

import (
	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/pulse"
)

// A node that is down may come back while this process is frozen; cloud platforms freeze a function between requests.
// The first call after the freeze would arrive before any dial could finish, so the call waits for a dial instead of
// failing with the old fault.

// staleAfter is the shortest gap between two turns of a worker that shows that the process was frozen. While a node is
// down, its worker takes a turn at least every [probeMax].
const staleAfter = 2 * probeMax

// faultIsStale reports whether this process has stood still since the node was last known to be down. The caller holds
// n.mu, or is the worker.
func (n *Node) faultIsStale(now clock.Instant) bool { return now.Since(n.faultAt) >= staleAfter }

// blamed reports whether the node is down and is not being rechecked, so that calls fail instead of waiting for a dial.
func (w *worker) blamed() bool { return w.down() && !w.rechecking }

// reviewFault updates faultAt while the node is down, so that the fault does not become stale. If the fault is already
// stale, reviewFault starts a recheck instead: the node gets one node timeout to connect, and calls wait meanwhile.
func (w *worker) reviewFault(now pulse.Moment) {
	switch {
	case !w.blamed():
	case !w.faultIsStale(now.Clock):
		w.mu.Lock()
		w.faultAt = now.Clock
		w.mu.Unlock()
	default:
		w.rechecking = true
		w.dialAt = now.Pulse
		w.connectBy = now.Pulse + w.Timeout
		if !w.dialer.full() {
			w.dial(now) // an earlier dial may still be open, but its failure no longer counts
		}
	}
}
