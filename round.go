package redlock

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// round sends one operation to all nodes and counts their answers.
type round struct {
	claim *claim
	op    *operation
	args  []any         // nil for the plain SET and for releases: these are built when they are sent
	start clock.Instant // read before the first send
	ttl   time.Duration // asked for; 0 for a release without MinHold

	// settle applies the verdict. It is called once, with the claim locked, and may still turn won
	// into lost. It returns a function to run after the claim is unlocked.
	settle func(*round) func()

	entry   *entry   // of an attempt that asks the gate first
	parting *parting // of the release of a lock that keeps a place in a line

	began time.Duration // by the pulse
	met   time.Duration // how long the caller has waited for the first contact before the start
	calls []call

	// Guarded by claim.mu. The tally and the calls' votes are frozen once decided.
	gate     int32 // the node with the waiting list, or noGate; not changed
	heard    int32 // calls that were answered, or are skipped
	launched bool
	verdict  verdict
	blocked  int32 // index of the key that was not free, by the latest refusal
	tally    tally
	errs     []error // by node: why it did not grant; nil while there is no error
	cause    error
	loss     *timeLoss     // nil while all nodes have kept time
	repeats  bool          // it was lost for a reason that another round will not have
	bell     *bell         // for the caller waiting for the verdict, or only for the timeout; nil for none
	took     time.Duration // from the start to the verdict
}

// prepare completes a round. The caller holds c.mu, and calls launch after unlocking it.
//
// A release goes to the gate, and to every node with the token. It also goes to nodes where the
// token may still arrive. The other nodes count as not holding it.
func (c *claim) prepare(r *round) *round {
	r.claim = c
	if c.pulse != nil {
		r.began = c.pulse.At(r.start)
	}
	if c.newest != nil { // its unsent calls are useless now
		c.newest.drop()
	}
	if r.op.sets {
		c.newest = r
	}
	r.calls = make([]call, len(c.nodes))
	r.verdict = pending
	r.tally = tally{nodes: len(c.nodes), quorum: c.quorum}
	for i := range r.calls {
		r.calls[i].Owner, r.calls[i].Index, r.calls[i].Class = r, int32(i), r.op.class()
		if s := c.spots[i]; !r.op.sets && s.place == absent && s.late == 0 && !r.isGate(i) {
			r.calls[i].skip = true
			r.heard++
			r.record(i, answer{vote: refused, err: errMissing})
		}
	}
	return r
}

// launch hands the calls to the nodes' workers and never blocks on a node. An attempt through the
// gate sends only the gate's call first, unless it was woken. The others follow if the gate does not
// refuse.
func (r *round) launch() {
	if r.entry != nil {
		r.submit(int(r.gate))
	}
	if r.entry == nil || r.entry.woken {
		r.launchAll()
	}
}

// launchAll submits all remaining calls. The verdict waits until all are queued, so an error names
// each node that is down.
func (r *round) launchAll() {
	for i := range r.calls {
		if !r.calls[i].skip && (r.entry == nil || !r.isGate(i)) {
			r.submit(i)
		}
	}
	r.claim.mu.Lock()
	r.launched = true
	then := r.judge()
	r.claim.mu.Unlock()
	then()
}

func (r *round) isGate(i int) bool { return i == int(r.gate) }

func (r *round) submit(i int) {
	if err := r.claim.nodes[i].Submit(&r.calls[i].Call, r.start); err != nil {
		r.answer(i, unsent(err))
	}
}

// drop removes unsent calls from the queues.
func (r *round) drop() {
	if !r.op.sets {
		return
	}
	for i := range r.calls {
		r.calls[i].Drop()
	}
}

// answer handles the outcome of call i.
//
// After the verdict, an answer only updates the known state of the token. If the attempt was won, a
// late grant counts for Nodes. If it was lost, the undo deletes the token: it follows in the same
// queue.
func (r *round) answer(i int, a answer) {
	c := r.claim
	c.mu.Lock()
	if r.heard++; int(r.heard) == len(r.calls) && c.newest == r {
		c.newest = nil // or the lock would keep it in memory
	}
	loss, complete := r.countLoss(i, c.missingLife(i, a)), int(r.heard) == len(r.calls)
	a = c.afterRestart(r, i, a)
	if a.twice {
		a = c.second(r, i, a)
	}
	c.learn(r, i, a)
	c.book(r, i, a)
	then := nothing
	if r.verdict == pending {
		if r.isGate(i) {
			r.entry.hear(a, c.clock())
		}
		r.record(i, r.once(i, a))
		then = r.judge()
	}
	passed := nothing
	if r.isGate(i) {
		passed = r.atGate(a)
	}
	c.mu.Unlock()
	then()
	passed()
	if loss != nil {
		c.timeLost(*loss, complete)
	}
}

func (r *round) record(i int, a answer) {
	r.calls[i].vote = a.vote
	if a.err != nil {
		if r.errs == nil {
			r.errs = make([]error, len(r.calls))
		}
		r.errs[i] = a.err
	}
	if a.vote == refused {
		r.blocked = int32(a.blocked)
	}
	r.tally.count(a.vote)
}

// once counts a server only once if it has several names. A grant under one of the names takes
// precedence.
func (r *round) once(i int, a answer) answer {
	g := r.claim.guard
	if r.op.deletes || a.vote == failed || !g.HasTwins() {
		return a
	}
	server := g.Identity(i).Server
	for j := range r.calls {
		voted := r.calls[j].vote == granted || r.calls[j].vote == refused
		switch {
		case server == 0 || j == i || !voted || g.Identity(j).Server != server:
		case a.vote == granted && r.calls[j].vote == refused: // it refused most likely because of this very token
			r.tally.refused--
			r.record(j, answer{vote: failed, err: g.IsAlso(i)})
		default:
			return answer{vote: failed, err: g.IsAlso(j)}
		}
	}
	return a
}

func (r *round) judge() func() {
	if !r.launched || r.verdict != pending {
		return nothing
	}
	v := r.tally.verdict()
	if v == pending || v == lost && (r.mayBeTied() || r.awaitsGate()) {
		return nothing
	}
	return r.decide(v, nil)
}

// decide ends the round. The caller holds claim.mu and runs the result after unlocking.
func (r *round) decide(v verdict, cause error) func() {
	r.verdict, r.cause, r.took = v, cause, r.claim.clock().Since(r.start)
	if v == lost {
		r.drop()
	}
	then := nothing
	if r.settle != nil {
		then = r.settle(r)
	}
	switch b := r.bell; {
	case b == nil:
	case b.decided == nil:
		b.timer.Stop()
	default:
		b.decided <- struct{}{}
	}
	return then
}

// giveUp ends an undecided round as lost.
func (r *round) giveUp(cause error) {
	r.claim.mu.Lock()
	then := nothing
	if r.verdict == pending {
		then = r.decide(lost, cause)
	}
	r.claim.mu.Unlock()
	then()
}

func nothing() {}

// failure returns the error of a round that was decided and not won.
func (r *round) failure(keys []string) *QuorumError {
	r.claim.mu.Lock()
	defer r.claim.mu.Unlock()
	return r.failureLocked(keys)
}

func (r *round) failureLocked(keys []string) *QuorumError {
	e := &QuorumError{
		Op: r.op.name, Keys: keys, Quorum: r.tally.quorum,
		Granted: r.tally.granted, Refused: r.tally.refused, Failed: r.tally.failed,
		Elapsed: r.took, TTL: r.ttl,
		Nodes: make([]NodeError, len(r.calls)),
		class: ErrNoQuorum, cause: r.cause, entry: r.entry, blocked: int(r.blocked),
	}
	switch {
	case errors.Is(r.cause, ErrLost) || errors.Is(r.cause, ErrReleased):
		e.class = nil // the lock ended before the nodes had answered
	case r.tally.blocked() || r.entry.wasRefused():
		e.class = r.op.blocked
	}
	for i := range r.calls {
		e.Nodes[i].Node = r.claim.nodes[i].name
		switch {
		case r.calls[i].vote == unheard && !r.launched && !r.isGate(i):
			e.Nodes[i].Err = errUnasked
		case r.calls[i].vote == unheard:
			e.Nodes[i].Err = errUnheard
		case r.errs != nil:
			e.Nodes[i].Err = r.errs[i]
		}
	}
	return e
}
