package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// A node is not up while it is unreachable, refuses every lock, is unfit according to Hooks.Met, or has given its latest
// answer too late. [Node.Health] is the first of these reasons, and all reports read it. Gates and wake-ups do not, because
// Lockers would disagree about them after one late answer; see [Node.Answers].
//
// Only the worker reports, before it sleeps and when it opens the breaker, so reports are in order, and a new connection
// is judged only after its greeting. Hooks.Changed gets each change between up and not up at once. Hooks.Log is for
// people, and gets each cause once in an outage. The end of an outage is held back until logPause after the one before,
// and if the node fails again meanwhile, the outage goes on.

// logPause is the least time between two recoveries in the log.
const logPause = 5 * time.Second

// Health returns why the node is not up, or nil if it is. It allocates nothing and reads no clock.
func (n *Node) Health() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := cmp.Or(n.fault, n.refusal(), n.unfit)
	if err == nil && n.isSlow() {
		return n.errSlow
	}
	return err
}

// refusal returns the error in answer to every acquire and renewal, or nil.
func (n *Node) refusal() error {
	if n.misnamed.Load() {
		return errRenames
	}
	if why := n.refusing.Load(); why != nil {
		return *why
	}
	return nil
}

// setUnfit records what Hooks.Met holds against the server, or nil.
func (n *Node) setUnfit(why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if why != nil || n.unfit != nil {
		n.unfit = why
		n.rouse()
	}
}

func (n *Node) isSlow() bool { return n.lateAnswers.Load() > 0 }

// noteAnswer counts an answer as late, or ends the count.
func (n *Node) noteAnswer(isLate bool) {
	switch {
	case isLate:
		n.lateAnswers.Add(1)
		n.rouse()
	case n.isSlow():
		n.lateAnswers.Store(0)
		n.rouse()
	}
}

// reports is what the worker has told of the node's health. Its zero value is a node that has always been up.
type reports struct {
	// isDown is true if the latest call of Hooks.Changed had an error, and changedAt is when that call was made.
	isDown    bool
	changedAt clock.Instant

	// causes has the [wire.Cause] of each error that was logged since outageAt. It is empty if the log's last word is
	// that the node is up.
	causes   []string
	outageAt clock.Instant

	// recoveredAt is when the end of an outage was last logged.
	recoveredAt clock.Instant
}

// report tells the hooks what has changed, and returns the time until a recovery that is held back is due.
func (w *worker) report(now clock.Instant) (wait time.Duration) {
	r, err := &w.reported, w.Health()
	hasChanged, since := r.isDown != (err != nil), r.changedAt
	if hasChanged {
		r.isDown, r.changedAt = err != nil, now
	}
	wait = w.logHealth(err, now)
	switch {
	case hasChanged && err != nil:
		w.Hooks.Changed(err, 0)
	case hasChanged:
		w.Hooks.Changed(nil, now.Since(since))
	}
	return wait
}

func (w *worker) logHealth(err error, now clock.Instant) (wait time.Duration) {
	r := &w.reported
	switch {
	case err != nil:
		if len(r.causes) == 0 {
			r.outageAt = now
		}
		if cause := wire.Cause(err); !slices.Contains(r.causes, cause) {
			r.causes = append(r.causes, cause)
			w.Hooks.Log(err, 0)
		}
	case len(r.causes) == 0:
	case now.Since(r.recoveredAt) < logPause:
		return logPause - now.Since(r.recoveredAt)
	default:
		r.causes, r.recoveredAt = nil, now
		w.Hooks.Log(nil, r.changedAt.Since(r.outageAt))
	}
	return never
}
