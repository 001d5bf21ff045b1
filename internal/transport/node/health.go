package node

import (
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/wire"
)

// Only the worker reports the node's health, so reports are in order. Hooks.Changed gets each change between up and not up at once.
// Hooks.Log is for people, so a node that fails and recovers every second must not flood it: the log gets each cause once in an
// outage, and a recovery no sooner than logPause after the previous recovery. If the node fails again before, the outage goes on.

const logPause = 5 * time.Second

// Health returns nil if the node is up. Otherwise it returns the first reason that applies: the node is unreachable, refuses every
// lock, cannot vote, or took a node timeout for its latest answer. Gates use [Node.Answers] instead, because only one Locker may
// have met that late answer, and Lockers must agree on the gate. Health allocates nothing and reads no clock.
func (n *Node) Health() error { return n.healthExcept(func(error) bool { return false }) }

// OverallHealth is Health without the reasons that may concern only some keys. A caller may have kept asking for a key that the
// node denies. The node then counts as refusing until a lock succeeds, but a service that has failed its readiness probe gets no
// requests, and tries no lock.
func (n *Node) OverallHealth() error { return n.healthExcept(wire.IsAboutKey) }

func (n *Node) healthExcept(isIgnored func(error) bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, err := range [...]error{n.fault, n.Refusal(), n.unfit} {
		if err != nil && !isIgnored(err) {
			return err
		}
	}
	if n.isSlow() {
		return n.errSlow
	}
	return nil
}

// Refusal returns the error that every acquire and renewal currently gets, as from a full server, or nil.
func (n *Node) Refusal() error {
	if why := n.Names.Refusal(); why != nil {
		return why
	}
	if why := n.refusing.Load(); why != nil {
		return *why
	}
	return nil
}

// SetUnfit records why the server cannot vote, according to Hooks.Met or a Cluster's discovery. why is nil if the server can vote.
func (n *Node) SetUnfit(why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if why != nil || n.unfit != nil {
		n.unfit = why
		n.rouse()
	}
}

func (n *Node) isSlow() bool { return n.lateAnswers.Load() > 0 }

// noteAnswer counts the answers in a row that have taken a node timeout. A prompt answer resets the count.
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

// Reports is what the hooks have been told about a node's health. Its zero value is a node that has always been up.
type Reports struct {
	// isDown is true if the latest call of Hooks.Changed had an error, and changedAt is when that call was made.
	isDown    bool
	changedAt clock.Instant

	// causes has the [wire.Cause] of each error that was logged since outageAt. It is empty if the log's latest entry
	// says that the node is up.
	causes     []string
	outageAt   clock.Instant
	latestText string // of the error whose cause was looked up last

	// recoveredAt is when the end of an outage was last logged.
	recoveredAt clock.Instant
}

func (w *worker) report(now clock.Instant) (wait time.Duration) {
	return w.reported.Update(&w.Hooks, w.Health(), now)
}

// Update tells the hooks if the node's health, err, has changed. If logPause delays a recovery's log entry, it returns that delay.
func (r *Reports) Update(hooks *Hooks, err error, now clock.Instant) (wait time.Duration) {
	hasChanged, since := r.isDown != (err != nil), r.changedAt
	if hasChanged {
		r.isDown, r.changedAt = err != nil, now
	}
	wait = r.log(hooks, err, now)
	switch {
	case hasChanged && err != nil:
		hooks.Changed(err, 0)
	case hasChanged:
		hooks.Changed(nil, now.Since(since))
	}
	return wait
}

func (r *Reports) log(hooks *Hooks, err error, now clock.Instant) (wait time.Duration) {
	switch {
	case err != nil:
		if len(r.causes) == 0 {
			r.outageAt = now
		}
		text := err.Error()
		if text == r.latestText { // each turn of a worker comes here during an outage, and finding a cause is slow
			break
		}
		r.latestText = text
		if cause := wire.Cause(err); !slices.Contains(r.causes, cause) {
			r.causes = append(r.causes, cause)
			hooks.Log(err, 0)
		}
	case len(r.causes) == 0:
	case now.Since(r.recoveredAt) < logPause:
		return logPause - now.Since(r.recoveredAt)
	default:
		r.causes, r.latestText, r.recoveredAt = nil, "", now
		hooks.Log(nil, r.changedAt.Since(r.outageAt))
	}
	return never
}
