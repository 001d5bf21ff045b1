package round

import (
	"context"
	"errors"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/clock/pulse"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/transport/node"
)

// Reasons why a node has no vote in a closed round.
var (
	ErrNotAsked = errors.New("not asked before the decision")
	ErrNotHeard = errors.New("not heard before the decision")
)

// ErrStale is the cause to pass to [Round.Overrule] if a round was won, but [Round.Stands] has become false.
var ErrStale = errors.New("nodes may have restarted since they voted")

// Runner begins the rounds over one set of nodes. It is safe for concurrent use.
type Runner struct {
	nodes *nodeset.Set

	// waiters is a pool of *waiter. It is not global, because testing/synctest forbids using a waiter's timer in another test.
	waiters sync.Pool
}

func NewRunner(nodes *nodeset.Set) *Runner { return &Runner{nodes: nodes} }

// Spec describes a round.
type Spec struct {
	Mutex *sync.Mutex // the owner's mutex, which also guards the round
	Owner node.Owner
	Start clock.Instant // when the round began; must be read before the first call is sent

	// Class, Key and Deletes are copied into each node.Call.
	Class   node.Class
	Key     string
	Deletes bool

	// MustArrive means that the calls are never withdrawn, and that the shutdown of the set does not cancel
	// the round.
	MustArrive bool
}

// Round holds one call to each node, and the count of the nodes' votes. Once a round is closed, later answers do not
// change its result.
type Round struct {
	runner     *Runner
	mu         *sync.Mutex // the owner's mutex; only Begin sets runner, mu, start and mustArrive
	start      clock.Instant
	mustArrive bool

	// Guarded by mu.
	closed     bool   // no more votes are counted
	withdrawn  bool   // calls that have not been sent yet must be dropped
	unanswered int32  // how many calls are still open, even after the round has closed
	calls      []call // one call for each node, by node index
	tally      Tally
	reasons    []error // why each node did not grant; nil until there is a vote other than a grant
	cause      error   // why the round was cancelled or overruled; if it is not nil, the round is lost
	waiter     *waiter // the caller that is blocked in await, or nil
}

type call struct {
	node.Call
	asked    bool // the call was submitted or skipped; only the round's caller uses this field
	departed bool // the call has left the node's queue, so it may reach the server
	vote     Vote
	epoch    uint32 // [nodeset.Node.Epoch] when the call was sent; if that changes, the node may have forgotten its vote
	link     node.Link
}

// Begin initializes r as a new round, and sends nothing yet. r must be a zero Round, or an earlier round for which
// IsComplete is true.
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

// Send queues the call to node i, unless the call was already sent or skipped. Send never blocks. If the node does not
// accept the call, the owner receives the node's error as the call's Answer.
func (r *Round) Send(i int) {
	if c := &r.calls[i]; !c.asked {
		c.asked = true
		c.answerIf(r.runner.nodes.Node(i).Submit(&c.Call, r.start))
	}
}

func (c *call) answerIf(refusal error) {
	if refusal != nil {
		c.Owner.Answer(&c.Call, node.Answer{Err: refusal, Unsent: true})
	}
}

// maxCarriedKey keeps the write of a carried call from blocking.
const maxCarriedKey = 1 << 10

// Carry is SendAll for a caller that will do nothing but wait for the answers, until ctx ends or by has passed. With a single
// node, it may spend the beginning of that wait in writing the call and reading its reply.
func (r *Round) Carry(ctx context.Context, by nodeset.Deadline) {
	nodes, c := r.runner.nodes, &r.calls[0]
	isSmall := len(r.calls) == 1 && c.Key != node.AnyKey && len(c.Key) <= maxCarriedKey
	// A lock now and then gains nothing from a loan, whose end would wake an idle process.
	if !isSmall || c.asked || nodes.Pulse.HasJustBegun() || nodes.Left(by) < 4*pulse.Period {
		r.SendAll()
		return
	}
	c.asked = true
	c.answerIf(nodes.Node(0).Carry(ctx, &c.Call, r.start))
}

func (r *Round) SendAll() {
	for i := range r.calls {
		r.Send(i)
	}
}

// Skip counts a vote that is known without asking node i. Skip must be called before the first Send. The vote is
// counted even if a quorum has already granted.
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

// NoteLink notes which connection of a Cluster has brought the answer of node i. It needs no mutex, but must precede [Round.Record].
func (r *Round) NoteLink(i int, link node.Link) { r.calls[i].link = link }

// Record ends the call to node i with vote v; reason is nil only for a grant. It reports whether the vote was counted.
// Votes that arrive after the round has closed are not counted.
func (r *Round) Record(i int, v Vote, reason error) (counted bool) {
	r.unanswered--
	if r.closed {
		return false
	}
	r.count(i, v, reason)
	r.wake()
	return true
}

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

// Close ends the counting. If the votes have not decided the round, each node that was asked and has not answered
// counts as failed, with a TimeoutError for by.Timeout. Close withdraws the round unless it is won.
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

// Withdraw stops the calls that have not departed. Calls that are still in a node's queue are dropped without an
// Answer. Withdraw does nothing if Spec.MustArrive is set.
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
