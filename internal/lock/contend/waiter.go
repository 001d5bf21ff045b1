package contend

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
)

// A caller of Acquire waits in two stages. First it waits in its Locker's line (internal/lock/waiting) for a place, which is
// the right to ask the nodes. A line has one place for a plain lock, n places with Permits(n), and 1,024 places for
// readers. Once the caller has a place, it waits with the callers of all other processes in the key's waiting list.
// That list is on one node, the gate of the key, which all Lockers find by hashing:
//
//  1. The first attempt goes directly to all nodes, unless other callers are known to wait. If the key is held, the
//     waiter next asks only the gate, which refuses and adds the waiter to the list. Now and then the waiter checks a
//     refusal with the other nodes (gate.go).
//  2. The holder's release makes the gate reserve the key for the first waiter in the list, and publish a wake-up
//     (internal/wire/lua/turns.lua). The wake-up reaches the waiter's place as a waiting.Notice, and ends the sleep.
//  3. It is now the waiter's turn, so the waiter asks all nodes at the same time. Meanwhile the gate refuses the
//     other waiters, and only a newcomer's direct attempt can overtake the woken waiter.
//  4. The reservation ends after 250 ms, in case the waiter is frozen. The second waiter in the list is told to ask
//     at that time. A waiter that is refused because of a reservation yields: it sleeps until the reservation ends,
//     and may then go ahead of the waiters in the list.
//
// Wake-ups can get lost, and no wake-up is sent when a key expires, so a waiter also polls the gate. With permits or
// readers, a line has several waiters in the list. One of these waiters polls, and the others follow the poller, except
// that a waiter with several keys always polls for itself. A waiter that cannot subscribe, or has missed a wake-up,
// polls every 150 ms, and the gate reserves the key for it even if PUBLISH finds no subscriber. All waiters in a Cluster
// poll in this way, because PUBLISH counts only the subscribers of one server there.
//
//	┌────────┐  gets a place   ┌────────┐  granted
//	│ queued │ ──────────────► │ asking │ ─────────► a Lock
//	└────────┘                 └────────┘
//	     ▲                      │ ▲  │ ▲
//	     │            ┌─────────┘ │  │ └──────────────────┐
//	     │      fails │   ┌───────┘  └──┐ refused, and    │ a notice: its turn,
//	     │            │   │ a notice,   │ another caller  │ or it must poll now
//	     │            ▼   │ or its poll ▼ polls           │
//	     │         ┌──────────┐      ┌───────────┐        │
//	     └──────── │ sleeping │      │ following │ ───────┘
//	               └──────────┘      └───────────┘
//	     wakes, and another caller has its place for one of several keys
//
// A sleep may have zero length. The call can end in any state: when its time to wait is over, when ctx ends, or on Close.
type waiterState uint8

const (
	queued waiterState = iota
	asking
	sleeping
	following
)

// Waiter plans the attempts of one call of Acquire. Only the goroutine of the call uses it. While asking, a waiter has a
// place in the line of each of its keys. While queued, it has no place. While sleeping or following, it has only
// caller.List, the place that represents it in the waiting list.
type Waiter struct {
	advisers *Advisers
	ctx      context.Context
	request  Request
	call     *Call
	events   Events
	caller   waiting.Caller
	pace     waiting.Pace
	state    waiterState
	gate     int // the node at which the waiter listens for wake-ups, or NoGate

	attempts   int
	last       *lease.Failure // what the call would fail with now; nil before the first attempt or wait
	way        lease.Way      // how the latest attempt asked the nodes
	polls      bool           // whether the waiter polled the gate in its latest attempt, instead of relying on a poller
	trustsGate bool           // true until an attempt goes directly to all nodes, or the gate refuses a poll
	tiedAt     clock.Instant  // when an attempt last ended in a tie; zero if no attempt has
	ahead      string         // if the call has ended in a queue, the token that its line was waiting for

	// These fields are for Trace and OnWait (sleep.go).
	reports    bool           // whether the caller wants to be told why it waits
	woken      bool           // whether the latest attempt followed a wake-up from the gate, or a wait for a place
	staysSplit bool           // whether the latest two attempts have both split the votes
	reported   *lease.Failure // the latest reason for Events.Report, or nil
	reportedAt clock.Instant

	reportedPause bool // whether that reason was a pause of the restart guard
}

// Events is told what a waiter does, on the goroutine of the call.
type Events interface {
	// Waiting is called before each stretch of waiting. delay is its planned length, or 0 if the caller is queued or
	// follows a poller. gate is the name of the node at which the caller listens, or "".
	Waiting(attempts int, delay time.Duration, gate string)

	// Report is called with the reason for waiting, but only if the reports argument of [Advisers.NewWaiter] was true.
	// waitsOutPause is true if the call waits for the end of a pause, whatever its own limit.
	Report(reason *lease.Failure, waitsOutPause bool)
}

// NewWaiter returns the Waiter for a call that waits. pace sets its delays and its wait limit, and keys include the prefix.
// The call must end with [Waiter.Won], or with a failure from [Waiter.Next].
func (a *Advisers) NewWaiter(
	ctx context.Context, q Request, call *Call, keys []string, pace waiting.Pace, events Events, reports bool,
) Waiter {
	caller := waiting.NewCaller(keys, q.Permits)
	if q.Shared {
		caller = waiting.NewReader(keys[0], q.Outer != nil)
	}
	return Waiter{
		advisers: a, ctx: ctx, request: q, call: call, caller: caller, pace: pace, events: events, reports: reports,
		gate: lease.NoGate, trustsGate: true,
	}
}

// Next takes the failure of an attempt, or nil before the first. It waits until the caller should ask the nodes, and returns
// how to ask them. If the wait is over instead, the caller leaves its lines and the waiting list, and Next returns the failure
// of the last attempt, or of the attempt before if ctx or Close cut the last attempt short. If the caller never got to
// make an attempt, the failure says that the key is held, because other callers were ahead in the line.
func (w *Waiter) Next(failure *lease.Failure) (_ Route, final *lease.Failure) {
	if (failure == nil || w.waitsAfter(failure)) && w.takeSeat() {
		return w.ask(), nil
	}
	final = w.last
	if (w.waitsForOwnLocker() || w.advisers.isGatesWord(w.request, final)) && !w.advisers.Nodes.IsClosed() {
		final = cmp.Or(w.outage(), final)
	}
	final = final.WithCause(w.ended())
	w.listenAt(lease.NoGate)
	if w.state == queued {
		w.ahead = w.advisers.Lines.HolderAhead(&w.caller)
	}
	w.advisers.Lines.Quit(&w.caller)
	return Route{}, final
}

// waitsAfter waits after a failed attempt, and reports whether there should be another.
func (w *Waiter) waitsAfter(failure *lease.Failure) bool {
	if failure.IsTie() {
		w.tiedAt = w.now()
	}
	w.staysSplit = failure.IsSplit() && w.last.IsSplit()
	ended := w.ended() != nil
	if w.last == nil || !ended {
		w.last = failure
	}
	return !ended && !failure.IsFinal() && w.sleepOrFollow(failure)
}

// takeSeat gets the caller a place in the line of each of its keys. It returns false if the call ends first.
func (w *Waiter) takeSeat() bool {
	if w.advisers.Lines.Seat(&w.caller) {
		return true
	}
	if w.last == nil {
		w.last = &lease.Failure{Op: lease.OpAcquire, TTL: w.request.TTL, Denied: true}
	}
	return w.queue(w.last)
}

// Won ends the wait of a caller that has the lock. isStoredOn reports whether a node has its token.
func (w *Waiter) Won(isStoredOn func(node int) bool) {
	// The gate wakes the next readers when it grants a reader. If only other nodes have granted, the gate must be told.
	if w.request.Shared && w.gate != lease.NoGate && !isStoredOn(w.gate) {
		w.caller.List.Admit()
	}
	w.listenAt(lease.NoGate)
	if w.request.Shared { // a reader frees its place now, whereas a writer's places have passed to its lock
		w.advisers.Lines.Quit(&w.caller)
	}
}

// Holder returns the token that was in the way of a call which has ended in this failure, or "" if it is not known.
func (w *Waiter) Holder(final *lease.Failure) string {
	if w.ahead == "" && final.RefusedAtGate() {
		return final.Gate.Holder
	}
	return w.ahead
}

// Progress returns the number of attempts so far, and whether the latest followed a wake-up or a wait for a place.
func (w *Waiter) Progress() (attempts int, woken bool) { return w.attempts, w.woken }

// ShouldSettle reports whether a call whose wait has ended in this failure should make further attempts to settle a tie.
func (w *Waiter) ShouldSettle(final *lease.Failure) bool {
	// Settling a tie may take four node timeouts, or six for a reader. So it begins only if the wait limit is less than
	// two in the past, which gives the overrun in docs/use.md#time-limits. A first attempt may have spent five on its first
	// contact with a silent node, and its tie is settled all the same, as for a call that does not wait.
	inTime := w.attempts == 1 || !w.pace.IsOver(w.now().Add(-2*w.advisers.Nodes.TimeoutFor(w.request.TTL)))
	return w.mayBeTied(final) && w.ended() == nil && inTime
}

// mayBeTied reports whether the key may be free although the last attempt has failed. Soon after a tie, the gate may
// refuse all callers, because it has the token of a rival's attempt, or a reservation for a rival that has given up.
func (w *Waiter) mayBeTied(last *lease.Failure) bool {
	if last.IsTie() {
		return true
	}
	return last.RefusedAtGate() && w.now().Since(w.tiedAt) < w.advisers.lingerFor(w.request.TTL)
}

// waitsForOwnLocker reports whether the waiter leaves it to other callers of its Locker to ask the nodes. If so, what
// the waiter knows about the nodes may be out of date.
func (w *Waiter) waitsForOwnLocker() bool { return w.state == queued || w.state == following }

func (w *Waiter) ask() Route {
	now := w.now()
	if w.waitsForOwnLocker() {
		w.pace.Restart(now)
	}
	w.woken = w.state == queued
	w.state = asking
	via := Route{Route: lease.Route{Way: lease.Direct, Places: w.caller.Places}}
	if w.attempts > 0 || w.findsWaiters(now) {
		via = w.throughGate(now)
	} else {
		w.trustsGate = false
	}
	if via.List != nil || w.request.Permits > 1 {
		via.doubtsGate = w.doubtsGate
		via.checkBy = w.pace.After(gateCheckTimeouts * w.advisers.Nodes.TimeoutFor(w.request.TTL))
	}
	w.way = via.Way
	w.attempts++
	return via
}

// findsWaiters reports whether other callers are known to wait at the gate of one of the keys. If so, it makes the
// caller wait in the line of that key.
func (w *Waiter) findsWaiters(now clock.Instant) bool {
	i := slices.IndexFunc(w.caller.Places, func(p *waiting.Place) bool { return p.IsQueue(now) })
	if i >= 0 {
		w.caller.List = w.caller.Places[i]
	}
	return i >= 0
}

// throughGate listens for the gate's wake-ups, and plans an attempt that joins the gate's waiting list if it is refused. If
// the place has a pending [waiting.Notice], such as a wake-up, the attempt asks first for the permit that the Notice names.
// If the gate hangs as the Locker is opened, the first waiters can be late by the five node timeouts of its first contact.
func (w *Waiter) throughGate(now clock.Instant) Route {
	place := w.caller.List
	via := lease.Route{Way: lease.GateFirst, Gate: w.advisers.Nodes.Gate(place.Key, now), Places: w.caller.Places, List: place}
	w.listenAt(via.Gate)
	// A caller with several keys always polls for itself, because a permit that is free for the line's key need not be
	// free for the caller's other keys.
	w.polls = len(w.caller.Keys) > 1 || place.Poll()
	via.Deaf = w.polls && w.isDeaf()

	notice := place.TakeNotice()
	w.woken = w.woken || notice.Turn || notice.Ending
	if notice.Permit != waiting.NoPermit {
		via.Permits = []int{notice.Permit}
		if notice.Turn || notice.Ending {
			via.Way = lease.OnItsTurn
		} else if notice.HasYielded(now) {
			via.Way = lease.AfterYield
		}
	}
	return Route{Route: via, offersAll: w.polls || notice.Turn, followsOutage: w.last != nil && !w.last.Denied}
}

// doubtsGate reports whether the attempt should check the gate's refusal with the other nodes. A waiter that polls
// checks now and then, and in its last attempt. Any other waiter checks only if its time to wait is over.
func (w *Waiter) doubtsGate(refusal *lease.Failure) bool {
	now, place := w.now(), w.caller.List
	if !w.polls {
		return w.pace.IsOver(now)
	}
	place.Sighted(refusal.Gate.Holder, now)
	// The gate alone may refuse a key that is free on the other nodes. A plain lock finds that out by asking all nodes first.
	// Every attempt for a permit starts at the gate, so a refusal in the first two attempts is checked with the other nodes.
	firstForPermit := w.request.Permits > 1 && w.attempts <= 2
	// The readers that rely on this poller may give up before its next regular check. So a reader checks the first refusal
	// that it gets as the poller, unless it has already asked all nodes directly.
	firstForReaders := w.request.Shared && w.trustsGate
	w.trustsGate = false
	return place.ShouldLook(now) || w.pace.IsLast(now) || firstForPermit || firstForReaders
}

func (w *Waiter) now() clock.Instant { return w.advisers.Nodes.Now() }

// ended returns ErrClosed if the Locker is closed, ctx's error if ctx has ended, and otherwise nil. It ignores the wait limit.
func (w *Waiter) ended() error { return w.advisers.Nodes.Err(w.ctx) }
