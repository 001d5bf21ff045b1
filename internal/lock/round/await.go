package round

import (
	"context"
	"time"

	"github.com/redlock-go/redlock/internal/lock/nodeset"
)

// Condition reports whether a caller has waited long enough. It is called with the mutex held, after each vote. Pass a
// plain function: the round stores the Condition, so a closure would cost an allocation.
type Condition func(*Round) bool

// NoNode stands for no particular node.
const NoNode = -1

// Run is the usual course of a round: it sends all calls, waits for the verdict and closes the round.
func (r *Round) Run(ctx context.Context, by nodeset.Deadline) {
	r.Carry(ctx, by)
	r.AwaitVerdict(ctx, by, isDecided, NoNode)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Close(by)
}

// Await blocks until ready returns true, the round is closed, or the deadline has passed. If ctx ends first, Await cancels the
// round. Shutting down the nodeset.Set also cancels the round, with nodeset.ErrClosed, unless Spec.MustArrive is set.
func (r *Round) Await(ctx context.Context, by nodeset.Deadline, ready Condition) {
	r.await(ctx, by, goal{ready, NoNode})
}

// AwaitVote is like Await, but waits for the vote of node i.
func (r *Round) AwaitVote(ctx context.Context, by nodeset.Deadline, i int) {
	r.await(ctx, by, goal{always, i})
}

// AwaitVerdict is like Await, for a round that the caller is prepared to repeat. ready must return true only if the
// tally is Decided. Unless node is NoNode, AwaitVerdict also waits for the vote of the node with that index.
//
// Once the votes suggest that another round is needed, the silent nodes get only a quarter of the remaining time.
// Otherwise a hung node would leave no time for the next round.
func (r *Round) AwaitVerdict(ctx context.Context, by nodeset.Deadline, ready Condition, node int) {
	r.Await(ctx, by, isDecidedOrStuck)
	g := goal{ready, node}
	r.mu.Lock()
	over := r.reached(g)
	stuck := !r.tally.Decided()
	r.mu.Unlock()
	if over {
		return
	}
	if stuck {
		by.At -= max(0, r.runner.nodes.Left(by)) * 3 / 4
	}
	r.await(ctx, by, g)
}

func always(*Round) bool             { return true }
func isDecided(r *Round) bool        { return r.tally.Decided() }
func isDecidedOrStuck(r *Round) bool { return r.tally.Decided() || r.tally.stuck() }

type goal struct {
	ready Condition
	node  int // the index of a node whose vote must also have arrived, or NoNode
}

func (r *Round) reached(g goal) bool {
	if r.closed {
		return true
	}
	awaitsVote := g.node != NoNode && r.calls[g.node].vote == Pending
	return !awaitsVote && g.ready(r)
}

// waiter represents a caller that is blocked in await. An early wake-up does no harm, so waiters are reused with their
// timers still running, and most rounds do not have to set a timer.
type waiter struct {
	goal  goal
	woken chan struct{} // has capacity 1, so that a wake-up neither blocks nor gets lost
	timer *time.Timer
	due   time.Duration // the pulse reading at which the timer fires; 0 once it has fired

	wakeEarly func() // [waiter.wake], stored once because a method value is allocated on each use
}

func (r *Round) await(ctx context.Context, by nodeset.Deadline, g goal) {
	w, _ := r.runner.waiters.Get().(*waiter)
	if w == nil {
		w = &waiter{woken: make(chan struct{}, 1), timer: time.NewTimer(by.Timeout)}
		w.wakeEarly = w.wake
	}
	defer r.runner.waiters.Put(w)
	w.goal = g
	p := r.runner.nodes.Pulse

	r.mu.Lock()
	defer r.mu.Unlock()
	for !r.reached(g) {
		now := p.Now()
		// Do not test the deadline with Set.Left: it returns 0 after Shutdown, when a round with MustArrive must still wait.
		if now >= by.At {
			return
		}
		r.waiter = w
		r.mu.Unlock()
		if !p.Postpone(by.At-now, w.wakeEarly) {
			w.wakeBy(by, now)
		}
		cause := r.sleep(ctx, w)
		r.mu.Lock()
		r.waiter = nil
		if cause != nil {
			r.Cancel(cause)
		}
	}
}

// wakeBy makes sure that the timer fires no later than the deadline. now is a reading of the pulse.
func (w *waiter) wakeBy(by nodeset.Deadline, now time.Duration) {
	// Reset an overdue timer too, or it would fire as soon as [Round.sleep] enters its select. Under synctest, Go's race
	// detector crashes if several timers fire that way at once.
	overdue := w.due <= now
	if overdue || w.due > by.At {
		w.due = by.At
		w.timer.Reset(by.At - now)
	}
}

func (r *Round) sleep(ctx context.Context, w *waiter) (cause error) {
	var shutdown <-chan struct{}
	if !r.mustArrive {
		shutdown = r.runner.nodes.Context().Done()
	}
	select {
	case <-w.woken:
	case <-w.timer.C:
		w.due = 0
	case <-ctx.Done():
		return ctx.Err()
	case <-shutdown:
		return nodeset.ErrClosed
	}
	return nil
}

func (r *Round) wake() {
	w := r.waiter
	if w == nil || !r.reached(w.goal) {
		return
	}
	r.waiter = nil
	w.wake()
}

func (w *waiter) wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}
