package redlock

import (
	"context"
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/waiting"
)

// A caller of Acquire waits in two stages. In its Locker's line (internal/waiting) it waits for a place, which is the
// right to ask the nodes. A key has one place, n with Permits(n), and 1,024 for its readers. With a place, it waits
// among all processes in the waiting list on one node, the gate of the key, which all Lockers find by hashing:
//
//  1. Its first attempt goes directly to all nodes, unless others are known to wait. If the key is held, it next asks
//     the gate alone, whose refusal enters it in the list. Now and then it checks a refusal with the other nodes (gate.go).
//  2. The holder's release makes the gate reserve the key for the first waiter in the list, and publish a wake-up
//     (internal/wire/lua/turns.lua). That arrives as a waiting.Notice at the waiter's place, and ends its sleep.
//  3. It is now the waiter's turn, so it asks all nodes at the same time. The gate refuses the other waiters meanwhile,
//     and only a newcomer's direct attempt can overtake it.
//  4. The reservation ends after 250 ms, in case the waiter is frozen. The second in the list is told to ask then. A
//     waiter that has met a reservation yields: it sleeps until that ends, and may then go before the list.
//
// Wake-ups can get lost, and a key that expires sends none, so a waiter also polls the gate. With permits or readers a
// line has several waiters in the list. One of them polls, and the others follow it, unless they want several keys.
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
// A sleep may take no time. The call can end in any state, with its time to wait, ctx or Close.
type waiterState uint8

const (
	queued waiterState = iota
	asking
	sleeping
	following
)

// waiter is one call of Acquire, and belongs to its goroutine. It has a place in the lines of all its keys while it is
// asking, none while it is queued, and otherwise only caller.List, the place with which it is in the waiting list.
type waiter struct {
	locker  *Locker
	ctx     context.Context
	request request
	begin   clock.Instant
	caller  waiting.Caller
	pace    waiting.Pace
	state   waiterState
	gate    int // where it listens for wake-ups, or NoGate

	// These describe its attempts.
	attempts   int
	way        lease.Way     // of the latest one
	polls      bool          // the latest one was for its whole line
	trustsGate bool          // none of them was direct, or has doubted the gate as a poller
	tiedAt     clock.Instant // when one of them last split the votes; zero for never

	// These are for Trace and OnWait (sleep.go).
	announced  bool
	woken      bool  // the latest attempt followed a wake-up
	reported   error // the class of the latest reason
	reportedAt clock.Instant
}

// spareWaiters are reused, because most calls never wait, and a waiter is larger than their lock.
var spareWaiters = sync.Pool{New: func() any { return new(waiter) }}

func (l *Locker) newWaiter(ctx context.Context, q *request) *waiter {
	begin, limit := l.nodes.Now(), l.cfg.wait
	if q.waitSet {
		limit = q.wait
	}
	w := spareWaiters.Get().(*waiter)
	*w = waiter{
		locker: l, ctx: ctx, request: *q, begin: begin, gate: lease.NoGate, trustsGate: true,
		caller: waiting.NewCaller(l.leases.StoredKeys(q.keys), q.permits),
		pace:   waiting.NewPace(ctx, begin, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax),
	}
	if q.shared {
		w.caller = waiting.NewReader(w.caller.Keys[0], q.outer != nil)
	}
	return w
}

// acquire waits for the lock, leaves the line and the list, and settles a tie that the last attempt has left.
func (w *waiter) acquire() (*Lock, *lease.Failure) {
	k, failure := w.makeAttempts()
	if failure == nil && w.isReaderUnknownToGate(k) {
		w.caller.List.Admit()
	}
	w.listenAt(lease.NoGate)
	if failure != nil || w.request.shared { // any other lock keeps the places
		w.locker.lines.Quit(&w.caller)
	}
	if failure == nil {
		return k, nil
	}
	// A tie may take three node timeouts, and the call may exceed its limit by five.
	inTime := !w.pace.IsOver(w.now().Add(-2 * w.locker.nodes.TimeoutFor(w.request.ttl)))
	if w.mayBeTied(failure) && w.ended() == nil && inTime {
		return w.locker.settleTie(w.ctx, &w.request, failure, w.begin)
	}
	return nil, failure.After(w.now().Since(w.begin))
}

// isReaderUnknownToGate reports whether a reader that has waited at a gate has got the key from the other nodes alone.
func (w *waiter) isReaderUnknownToGate(k *Lock) bool {
	return w.request.shared && w.gate != lease.NoGate && !k.lease.IsStoredOn(w.gate)
}

// mayBeTied reports whether the key may be free although the last attempt has failed. Soon after a tie, the gate
// may refuse all callers because of a rival's attempt, or of a reservation for one that has given up.
func (w *waiter) mayBeTied(last *lease.Failure) bool {
	if last.IsTie() {
		return true
	}
	return last.RefusedAtGate() && w.now().Since(w.tiedAt) < w.locker.lingerFor(w.request.ttl)
}

// makeAttempts goes through the states until it has the lock or the call ends. It returns the failure of the last
// attempt, but prefers one that was not cut short. Without any attempt, the failure says that others were first.
func (w *waiter) makeAttempts() (*Lock, *lease.Failure) {
	var last *lease.Failure
	for {
		if !w.locker.lines.Seat(&w.caller) {
			if last == nil {
				last = &lease.Failure{Op: lease.OpAcquire, TTL: w.request.ttl, Denied: true}
			}
			if !w.queue(last) {
				break
			}
		}
		k, failure := w.ask()
		if failure == nil {
			return k, nil
		}
		if failure.IsTie() {
			w.tiedAt = w.now()
		}
		ended := w.ended() != nil
		if last == nil || !ended {
			last = failure
		}
		if ended || !w.sleepOrFollow(failure) {
			break
		}
	}
	if w.waitsForOwnLocker() && !w.locker.nodes.IsClosed() {
		if outage := w.locker.outage(&w.request); outage != nil {
			last = outage
		}
	}
	return nil, last.WithCause(w.ended())
}

// waitsForOwnLocker reports whether other callers ask the nodes meanwhile, so what this one knows may be out of date.
func (w *waiter) waitsForOwnLocker() bool { return w.state == queued || w.state == following }

// ask makes one attempt.
func (w *waiter) ask() (*Lock, *lease.Failure) {
	now := w.now()
	if w.waitsForOwnLocker() {
		w.pace.Restart(now)
	}
	w.woken = w.state == queued
	w.state = asking
	via := route{Route: lease.Route{Way: lease.Direct, Places: w.caller.Places}}
	if w.attempts > 0 || w.findsWaiters(now) {
		via = w.throughGate(now)
	} else {
		w.trustsGate = false
	}
	if via.List != nil || w.request.permits > 1 {
		via.doubtsGate = w.doubtsGate
		via.checkBy = w.pace.After(gateCheckTimeouts * w.locker.nodes.TimeoutFor(w.request.ttl))
	}
	w.way = via.Way
	w.attempts++
	return w.locker.attempt(w.ctx, &w.request, via)
}

// findsWaiters reports whether others wait for one of the keys at its gate. If so, it chooses the line of that key.
func (w *waiter) findsWaiters(now clock.Instant) bool {
	i := slices.IndexFunc(w.caller.Places, func(p *waiting.Place) bool { return p.IsQueue(now) })
	if i >= 0 {
		w.caller.List = w.caller.Places[i]
	}
	return i >= 0
}

// throughGate listens at the gate, and returns a route that enters the waiting list and acts on the latest notice.
func (w *waiter) throughGate(now clock.Instant) route {
	place := w.caller.List
	via := lease.Route{Way: lease.GateFirst, Gate: w.locker.nodes.Gate(place.Key, now), Places: w.caller.Places, List: place}
	w.listenAt(via.Gate)
	w.polls = len(w.request.keys) > 1 || place.Poll() // the free permits of several keys are not those of a line
	via.Deaf = w.polls && w.isDeaf()

	notice := place.TakeNotice()
	w.woken = w.woken || notice.Turn
	if notice.Permit != waiting.NoPermit {
		via.Permits = []int{notice.Permit}
		if notice.Turn {
			via.Way = lease.OnItsTurn
		} else if notice.HasYielded(now) {
			via.Way = lease.AfterYield
		}
	}
	return route{Route: via, offersAll: w.polls || notice.Turn}
}

// doubtsGate reports whether an attempt that the gate has refused should check that. The poller of a line does so now
// and then, and every waiter before it gives up.
func (w *waiter) doubtsGate(refusal *lease.Failure) bool {
	now, place := w.now(), w.caller.List
	if !w.polls {
		return w.pace.IsOver(now)
	}
	place.Sighted(refusal.Gate.Holder, now)
	firstForPermit := w.request.permits > 1 && w.attempts <= 2 // that for a plain lock has asked all nodes
	firstForReaders := w.request.shared && w.trustsGate        // those that follow it may wait for less than it does
	w.trustsGate = false
	return place.ShouldLook(now) || w.pace.IsLast(now) || firstForPermit || firstForReaders
}

func (w *waiter) now() clock.Instant { return w.locker.nodes.Now() }

// ended returns ErrClosed or ctx's error if one of them has ended the call. It does not consider the wait limit.
func (w *waiter) ended() error { return w.locker.nodes.Err(w.ctx) }
