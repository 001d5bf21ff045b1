package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	remote "github.com/redlock-go/redlock/internal/node"
)

// round sends one command for one token to the nodes, once, and counts their votes. It may fail for
// reasons of ours, such as a broken connection; then the operation makes another one.
//
// This file is the side of the caller: send, await, close, and read the result. vote.go is the side of
// the nodes.
type round struct {
	token *token
	cmd   *command
	args  []any         // nil for SET NX and for releases, which are encoded when they are sent
	start clock.Instant // read before the first send
	ttl   time.Duration // 0 for a release without MinHold
	gate  int           // the node with the waiting list, or noGate

	atGate   *gateRequest // of an acquire through the gate
	handover *handover    // of the release of a lock that was waited for

	// Guarded by token.mu. Once the round is closed, later answers only tell where the token is, and
	// the fields from tally on belong to the caller. It may still overrule a won round by setting cause.
	calls    []call
	open     int32 // calls without an answer
	closed   bool
	retired  bool      // the caller no longer uses it
	heals    bool      // a node that lacks the token gets it back
	signal   *signal   // of the caller, while it waits
	loss     *timeLoss // nil while all nodes have kept time
	tally    tally
	errs     []error // by node: why it did not grant; nil while all did
	cause    error   // what ended the round before its votes did, or overruled them
	blocked  int32   // index of the key that was not free
	outlasts bool    // a key had more than ttl left
	fences   fenceTally
}

// call is the command of a round on its way to one node.
type call struct {
	remote.Call
	asked bool // it was submitted, or need not be; belongs to the caller
	sent  bool
	vote  vote
	lacks bool   // an answer after the verdict says that the node may need healing
	epoch uint32 // of the node, when the call was sent
}

// newRound makes a round. Calls of the former round that are still queued are withdrawn, because
// they must not overtake the new ones. The caller holds t.mu.
func (t *token) newRound(cmd *command, args []any, start clock.Instant, ttl time.Duration) *round {
	r, _ := t.rounds.Get().(*round)
	if r == nil {
		r = &round{calls: make([]call, len(t.nodes))}
	}
	clear(r.calls)
	*r = round{
		token: t, cmd: cmd, args: args, start: start, ttl: ttl, gate: noGate,
		calls: r.calls, open: int32(len(t.nodes)), tally: tally{nodes: len(t.nodes), quorum: t.quorum},
	}
	for i := range r.calls {
		r.calls[i].Owner, r.calls[i].Index, r.calls[i].Class = r, uint16(i), cmd.class
	}
	t.withdraw()
	if cmd.op != opRelease {
		t.latest = r
	}
	return r
}

// retire ends the caller's use of a closed round. It is reused once all its calls are answered, because
// rounds would be half of what a lock allocates.
func (r *round) retire() {
	t := r.token
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.retired = true; r.isComplete() {
		t.rounds.Put(r)
	}
}

// withdraw takes the unsent calls of the latest round out of the queues. The caller holds t.mu.
func (t *token) withdraw() {
	if r := t.latest; r != nil {
		t.latest = nil
		for i := range r.calls {
			r.calls[i].Drop()
		}
	}
}

// run is the usual course of a round: it ends at the verdict, at the deadline, or with ctx.
func (r *round) run(ctx context.Context, by deadline) {
	r.sendAll()
	r.awaitVerdict(ctx, by, (*round).isDecided)
	r.close(by)
}

// awaitVerdict is await for a round that can be repeated. Once it is stuck, the silent nodes get only a
// part of the time, because a hung one would leave none for the repetition.
func (r *round) awaitVerdict(ctx context.Context, by deadline, ready func(*round) bool) {
	r.await(ctx, by, (*round).isDecidedOrStuck)
	r.token.mu.Lock()
	over, stuck := r.closed || ready(r), !r.isDecided()
	r.token.mu.Unlock()
	if over {
		return
	}
	if stuck {
		by.at -= max(0, r.token.left(by)) * 3 / 4
	}
	r.await(ctx, by, ready)
}

// send queues the call to node i, once. It never blocks.
func (r *round) send(i int) {
	if c := &r.calls[i]; !c.asked {
		c.asked = true
		if err := r.token.nodes[i].Submit(&c.Call, r.start); err != nil {
			r.hear(i, &answer{delivery: unsent, vote: failed, err: err})
		}
	}
}

func (r *round) sendAll() {
	for i := range r.calls {
		r.send(i)
	}
}

// signal makes the caller of await look again. Waking it too early does no harm, so signals are reused
// with their timers running, and most rounds set none.
type signal struct {
	ready func(*round) bool
	c     chan struct{} // 1 place
	timer *time.Timer
	due   time.Duration // of the timer, by the pulse; 0 once it has fired
}

// rouseBy makes sure that the timer fires by the deadline, which is left from now.
func (s *signal) rouseBy(by deadline, left time.Duration) {
	// An overdue timer would fire inside the select. Under synctest, several of these at once crash Go's
	// race detector.
	overdue := s.due <= by.at-left
	if overdue || s.due > by.at {
		s.due = by.at
		s.timer.Reset(left)
	}
}

// await blocks until the round is ready or closed, or until the deadline. ready is called with token.mu
// held. The end of ctx cancels the round. So does Close, unless the round is a release.
func (r *round) await(ctx context.Context, by deadline, ready func(*round) bool) {
	t := r.token
	s, _ := t.signals.Get().(*signal)
	if s == nil {
		s = &signal{c: make(chan struct{}, 1), timer: time.NewTimer(by.timeout)}
	}
	defer t.signals.Put(s)
	t.mu.Lock()
	defer t.mu.Unlock()
	for s.ready = ready; !r.closed && !ready(r); {
		left := by.at - t.pulse.Now() // the pulse may stand still
		if left <= 0 {
			return
		}
		r.signal = s
		t.mu.Unlock()
		s.rouseBy(by, left)
		cause := r.sleep(ctx, s)
		t.mu.Lock()
		if r.signal = nil; cause != nil {
			r.cancel(cause)
		}
	}
}

func (r *round) sleep(ctx context.Context, s *signal) (cause error) {
	var closed <-chan struct{}
	if r.cmd.op != opRelease {
		closed = r.token.life.Done()
	}
	select {
	case <-s.c:
	case <-s.timer.C:
		s.due = 0
	case <-ctx.Done():
		return ctx.Err()
	case <-closed:
		return ErrClosed
	}
	return nil
}

// wake ends the await if it is over. The caller holds token.mu.
func (r *round) wake() {
	if s := r.signal; s != nil && (r.closed || s.ready(r)) {
		r.signal = nil
		select {
		case s.c <- struct{}{}:
		default:
		}
	}
}

// cancel ends a round as lost, unless it is closed. The caller holds token.mu.
func (r *round) cancel(cause error) {
	if !r.closed {
		r.closed, r.cause = true, cause
		r.wake()
		if r.token.latest == r {
			r.token.withdraw()
		}
	}
}

// close ends the counting. If the votes have not decided, the nodes that were asked and are silent
// have failed.
func (r *round) close(by deadline) {
	t := r.token
	t.mu.Lock()
	defer t.mu.Unlock()
	if !r.closed && !r.isDecided() {
		for i := range r.calls {
			if r.calls[i].asked && r.calls[i].vote == unheard {
				r.count(i, &answer{vote: failed, err: timeoutError(by.timeout)})
			}
		}
	}
	r.closed = true
	if !r.won() && t.latest == r {
		t.withdraw()
	}
}

func (r *round) isDecided() bool    { return r.tally.verdict() != pending }
func (r *round) isComplete() bool   { return r.open == 0 }
func (r *round) gateAnswered() bool { return r.calls[r.gate].vote != unheard }

// isDecidedOrStuck also holds if nodes that may answer another round complete a quorum of replies.
func (r *round) isDecidedOrStuck() bool {
	again := 0
	for _, err := range r.errs {
		if isPassing(err) {
			again++
		}
	}
	return r.isDecided() || again > 0 && r.tally.granted+r.tally.refused+again >= r.tally.quorum
}

// isPassing reports whether a node that failed for this reason is worth asking again at once.
func isPassing(err error) bool { return err == errForgot || errors.Is(err, remote.ErrBroken) }

// won reports whether a closed round has a quorum.
func (r *round) won() bool { return r.cause == nil && r.tally.verdict() == won }

// repeats reports whether a closed round has failed for a reason that the next one will not have, and
// time is left for that.
func (r *round) repeats(by deadline) bool {
	undecided := r.cause == nil && !r.won() && !r.tally.blocked()
	ours := r.cause == errVotesEnded || undecided && slices.ContainsFunc(r.errs, isPassing)
	return ours && r.token.left(by) > 0
}

// broke reports whether a call of a closed round has lost its connection.
func (r *round) broke() bool {
	return slices.ContainsFunc(r.errs, func(err error) bool { return errors.Is(err, remote.ErrBroken) })
}

var errVotesEnded = errors.New("nodes may have restarted since they voted")

// restartTime is less than a server needs to restart and to get the key of another holder back.
const restartTime = 10 * time.Millisecond

// stands reports whether a quorum of the votes of a won round still counts. A node forgets its vote in
// a restart, and a restart ends its connections, so a vote ends with the connection that brought it.
// If a client hides the end of its connections, its vote on an acquire counts only for a moment. The
// caller holds token.mu.
func (r *round) stands(now clock.Instant) bool {
	long := r.cmd.effect == takes && now.Since(r.start) > restartTime && !r.token.guard.Off
	count := 0
	for i, n := range r.token.nodes {
		if c := &r.calls[i]; c.vote == granted && c.epoch == n.epoch() && (!long || !n.Opaque()) {
			count++
		}
	}
	return count >= r.tally.quorum
}

// failure returns the error of a round that is closed and not won.
func (r *round) failure(keys []string) *QuorumError {
	e := &QuorumError{
		Op: r.cmd.op, Keys: keys, Quorum: r.tally.quorum,
		Granted: r.tally.granted, Refused: r.tally.refused, Failed: r.tally.failed,
		Elapsed: r.token.clock().Since(r.start), TTL: r.ttl, Nodes: make([]NodeError, len(r.calls)),
		class: ErrNoQuorum, cause: r.cause,
	}
	if r.atGate != nil {
		e.gate = &r.atGate.result
	}
	switch {
	case errors.Is(r.cause, ErrLost) || errors.Is(r.cause, ErrReleased):
		e.class = nil // the lock ended before the nodes had answered
	case r.tally.blocked() || e.refusedAtGate():
		e.class = r.cmd.blocked
	}
	for i, n := range r.token.nodes {
		e.Nodes[i].Node = n.name
		switch c := &r.calls[i]; {
		case !c.asked:
			e.Nodes[i].Err = errUnasked
		case c.vote == unheard:
			e.Nodes[i].Err = errUnheard
		case c.vote != granted:
			e.Nodes[i].Err = r.errs[i]
		}
	}
	return e
}
