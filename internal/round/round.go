package round

import (
	"errors"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/node"
	"github.com/redlock-go/redlock/internal/nodeset"
)

// Reasons why a node has no vote in a closed round.
var (
	ErrNotAsked = errors.New("not asked before the decision")
	ErrNotHeard = errors.New("not heard before the decision")
)

// ErrStale is the cause with which a caller overrules a won round that no longer Stands.
var ErrStale = errors.New("nodes may have restarted since they voted")

// Runner begins the rounds over one set of nodes. It is safe for concurrent use.
type Runner struct {
	nodes   *nodeset.Set
	waiters sync.Pool // of *waiter; one for each set, because a timer must stay in its synctest bubble
}

// NewRunner returns a Runner for these nodes.
func NewRunner(nodes *nodeset.Set) *Runner { return &Runner{nodes: nodes} }

// Spec describes a round.
type Spec struct {
	Mutex *sync.Mutex // of the owner; it guards the round
	Owner node.Owner
	Start clock.Instant // read before the first send

	// These are those of each node.Call.
	Class   node.Class
	Key     string
	Deletes bool

	// MustArrive means that the calls are never withdrawn, and that the shutdown of the set does not cancel
	// the round.
	MustArrive bool
}

// Round is one call to each node, and the count of their votes. Once it is closed, later answers do not
// change its result.
type Round struct {
	runner     *Runner
	mu         *sync.Mutex
	start      clock.Instant
	mustArrive bool

	// Guarded by mu.
	closed     bool
	withdrawn  bool
	unanswered int32
	calls      []call
	tally      Tally
	reasons    []error // by node: why it did not grant; nil while all did
	cause      error
	waiter     *waiter // while the caller waits
}

type call struct {
	node.Call
	asked    bool // it was submitted or skipped; belongs to the caller
	departed bool
	vote     Vote
	epoch    uint32 // of the node, when the call departed
}

// Begin makes r a new round, and sends nothing yet. r is a zero Round, or one that IsComplete.
func (rn *Runner) Begin(r *Round, spec Spec) {
	n, calls := rn.nodes.Len(), r.calls
	if calls == nil {
		calls = make([]call, n)
	}
	clear(calls)
	for i := range calls {
		c := &calls[i]
		c.Owner, c.Index = spec.Owner, uint16(i)
		c.Class, c.Key, c.Deletes = spec.Class, spec.Key, spec.Deletes
	}
	*r = Round{
		runner: rn, mu: spec.Mutex, start: spec.Start, mustArrive: spec.MustArrive,
		calls: calls, unanswered: int32(n), tally: Tally{Nodes: n, Quorum: rn.nodes.Quorum},
	}
}

// Send queues the call to node i, unless it was sent or skipped before. It never blocks. If the node does not
// take the call, the owner gets that as its Answer.
func (r *Round) Send(i int) {
	c := &r.calls[i]
	if c.asked {
		return
	}
	c.asked = true
	if err := r.runner.nodes.Node(i).Submit(&c.Call, r.start); err != nil {
		c.Owner.Answer(&c.Call, node.Answer{Err: err, Unsent: true})
	}
}

// SendAll is Send for each node.
func (r *Round) SendAll() {
	for i := range r.calls {
		r.Send(i)
	}
}

// Skip counts a vote that is known without asking node i. It must come before the first Send, and counts even
// beyond the quorum.
func (r *Round) Skip(i int, v Vote, reason error) {
	r.calls[i].asked = true
	r.unanswered--
	r.count(i, v, reason)
}

// Depart notes that the call to node i is about to be written. It returns false if the round was withdrawn,
// and then the call must not be sent.
func (r *Round) Depart(i int) bool {
	if r.withdrawn {
		return false
	}
	r.calls[i].departed = true
	r.calls[i].epoch = r.runner.nodes.Node(i).Epoch()
	return true
}

// Record ends the call to node i; reason is nil only for a grant. It reports whether the vote was counted,
// which it is not once the round is closed.
func (r *Round) Record(i int, v Vote, reason error) (counted bool) {
	r.unanswered--
	if r.closed {
		return false
	}
	r.count(i, v, reason)
	r.wake()
	return true
}

// count adds a vote, and closes the round at the quorum.
func (r *Round) count(i int, v Vote, reason error) {
	r.calls[i].vote = v
	r.tally.add(v)
	if v == Granted {
		if r.tally.Won() {
			r.closed = true
		}
		return
	}
	if r.reasons == nil {
		r.reasons = make([]error, len(r.calls))
	}
	r.reasons[i] = reason
}

// Close ends the counting. If the votes have not decided, the nodes that were asked and are silent have failed
// with the timeout of by. A round that is not won is withdrawn.
func (r *Round) Close(by nodeset.Deadline) {
	if !r.closed && !r.tally.Decided() {
		for i := range r.calls {
			if r.calls[i].asked && r.calls[i].vote == Pending {
				r.count(i, Failed, nodeset.TimeoutError(by.Timeout))
			}
		}
	}
	r.closed = true
	if !r.Won() {
		r.Withdraw()
	}
}

// Cancel closes the round as lost, withdraws it and wakes its caller. It does nothing to a closed round.
func (r *Round) Cancel(cause error) {
	if r.closed {
		return
	}
	r.closed = true
	r.cause = cause
	r.wake()
	r.Withdraw()
}

// Withdraw stops the calls that have not departed. Those in a queue are dropped without an Answer.
func (r *Round) Withdraw() {
	if r.withdrawn || r.mustArrive {
		return
	}
	r.withdrawn = true
	for i := range r.calls {
		r.calls[i].Drop()
	}
}

// Overrule makes a closed round count as lost for this cause, whatever its votes.
func (r *Round) Overrule(cause error) { r.cause = cause }
