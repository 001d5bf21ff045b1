package redlock

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/waiting"
)

// Acquire locks key for ttl like TryAcquire, but waits while somebody else holds it.
//
// It waits until ctx's deadline. If ctx has none, it waits for the limit of WithWait, 750 ms by
// default, so a missing deadline does not block forever. The option Wait sets the limit for one
// call. If ctx has a deadline too, the earlier of the two counts. When the limit passes, Acquire
// still finishes the current attempt and settles a tie. So it may take five node timeouts longer
// than the limit, or six if an attempt needs a second round (see TryAcquire). The end of ctx ends
// the call at once. If all nodes have just started together, the limit counts from when they vote.
//
// Waiting callers take turns in order of arrival, however far they are from the nodes, and get the key
// about one round trip after it is free. Callers of one Locker queue among themselves. Lockers queue in
// a list on one of the nodes, the gate of the key. A release wakes the first of them, and the gate keeps
// the key for it for 250 ms. A first attempt may still get ahead of the queue in that moment.
//
// In case a wake-up gets lost, a waiter also asks when the key's TTL is over, and at the limit of
// WithBackoff. After a long wait it asks up to eight times more rarely.
//
// Clients of other libraries release without waking anybody. Behind such a holder the first waiter
// of each Locker polls the gate every 10 to 100 ms. The interval is about a quarter of the time
// since it first saw the holder there. So on average the waiter is late by an eighth of the hold,
// but never by much more than 100 ms.
//
// The errors are those of TryAcquire, with the reason of the last attempt. If ctx ended the
// waiting, the error also wraps ctx's error. Elapsed in the *QuorumError is the time of the whole
// call. If other callers of this Locker came first, the error is ErrHeld too, unless too few nodes are
// known to work. A caller that waits for a lock of its own Locker has that lock verified, so it gets a key that
// was deleted meanwhile.
func (l *Locker) Acquire(ctx context.Context, key string, ttl time.Duration, opts ...AcquireOption) (*Lock, error) {
	return l.AcquireAll(ctx, []string{key}, ttl, opts...)
}

// AcquireAll is Acquire for several keys as one lock, like TryAcquireAll. It takes all keys at once
// or none, and holds none while it waits. So calls with the same keys in different orders never
// deadlock.
//
// It waits for the first key that is not free, and does not keep other callers from the free keys.
// So callers with fewer keys may overtake it for as long as one of its keys is always taken.
func (l *Locker) AcquireAll(
	ctx context.Context, keys []string, ttl time.Duration, opts ...AcquireOption,
) (*Lock, error) {
	q, err := l.newRequest(keys, ttl, opts)
	if err != nil {
		return nil, err
	}
	return l.await(ctx, &q)
}

// await is AcquireAll for a request.
func (l *Locker) await(ctx context.Context, q *request) (k *Lock, err error) {
	if !l.enter() {
		return nil, l.requestError(q, q.notAsked(ErrClosed))
	}
	defer l.nodes.Leave()
	q.outer = l.outerReader(ctx, q)
	w := l.newWaiter(ctx, q)
	k, failure := w.acquire()
	if failure != nil {
		err = l.requestError(q, failure)
	}
	if w.waits {
		info := WaitedInfo{Key: q.keys[0], Attempts: w.attempts, Elapsed: l.nodes.Now().Latency(w.begin), Err: err}
		l.observer.waitDone(ctx, info)
	}
	*w = waiter{} // the lines no longer refer to it
	spareWaiters.Put(w)
	return k, err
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
		locker: l, ctx: ctx, request: *q, begin: begin, gate: lease.NoGate,
		caller: waiting.NewCaller(l.leases.StoredKeys(q.keys), q.permits),
		pace:   waiting.NewPace(ctx, begin, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax),
	}
	if q.shared {
		w.caller = waiting.NewReader(w.caller.Keys[0], q.outer != nil)
	}
	return w
}

// waiter is one call of Acquire.
type waiter struct {
	locker   *Locker
	ctx      context.Context
	request  request
	begin    clock.Instant
	caller   waiting.Caller // its places in the lines of this process
	pace     waiting.Pace
	gate     int // where it listens, or NoGate
	attempts int
	waits    bool
	polls    bool // its latest attempt was for its whole line
	woken    bool // … or was its turn
	asked    bool // it has made that attempt since it last waited for other callers of this Locker
	askedAll bool // one of its attempts did not stop at the gate

	tiedAt clock.Instant // when one of its attempts last split the votes; zero for never

	reported   error // the class of the latest reason given to OnWait
	reportedAt clock.Instant
}

func (w *waiter) acquire() (*Lock, *lease.Failure) {
	k, failure := w.makeAttempts()
	if failure == nil && w.request.shared && w.gate != lease.NoGate && !k.lease.IsStoredOn(w.gate) {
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
	failure.Elapsed = w.now().Since(w.begin)
	return nil, failure
}

// mayBeTied reports whether the key may be free although the last attempt has failed. Soon after a tie, the gate
// may refuse all callers because of a rival's attempt, or of a promise to one that has given up.
func (w *waiter) mayBeTied(last *lease.Failure) bool {
	return last.IsTie() || last.RefusedAtGate() && w.now().Since(w.tiedAt) < w.locker.lingerFor(w.request.ttl)
}

// makeAttempts makes attempts until it wins or the time is over. Before each attempt it needs the
// places in all lines. It returns the failure of the last attempt, but prefers one that was not cut
// short. Without any attempt, the failure says that others were first.
func (w *waiter) makeAttempts() (*Lock, *lease.Failure) {
	var last *lease.Failure
	for {
		if !w.locker.lines.Seat(&w.caller) {
			if last == nil {
				last = w.request.notAsked(nil)
				last.Denied = true
			}
			if !w.queue(last) {
				break
			}
		}
		k, failure := w.try()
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
		if ended || !w.rest(failure) {
			break
		}
	}
	if !w.asked && !w.locker.nodes.IsClosed() { // what it knows may be out of date
		last = cmp.Or(w.locker.outage(&w.request), last)
	}
	last.Cause = cmp.Or(w.ended(), last.Cause)
	return nil, last
}

// queue waits for the places in the local queue. It returns false if the wait limit, ctx or Close has ended
// the waiting.
func (w *waiter) queue(last *lease.Failure) (seated bool) {
	w.asked = false
	w.report(last)
	w.listenAt(lease.NoGate)
	w.announce(0, lease.NoGate)
	timer := time.NewTimer(w.pace.Rest(w.now()))
	defer timer.Stop()
	for {
		select {
		case <-w.caller.Turn:
			return true
		case <-w.nextReport():
			w.report(last)
			continue
		case <-timer.C:
			if w.postpone() {
				timer.Reset(w.pace.Rest(w.now()))
				w.announce(0, lease.NoGate)
				continue
			}
		case <-w.ctx.Done():
		case <-w.locker.nodes.Context().Done():
		}
		return false
	}
}

func (w *waiter) now() clock.Instant { return w.locker.nodes.Now() }

// ended returns ErrClosed or ctx's error if one of them has ended the call. It does not consider
// the wait limit.
func (w *waiter) ended() error { return w.locker.nodes.Err(w.ctx) }

// postpone lets the wait limit count from when nodes that were started together get their votes. It
// reports whether that has moved the limit.
func (w *waiter) postpone() bool {
	return w.pace.CountFrom(w.locker.nodes.Guard.Opens(w.request.forGuard(), w.now()))
}

// announce reports the start of the waiting, or its next stretch of length d.
func (w *waiter) announce(d time.Duration, gate int) {
	info := WaitInfo{Key: w.request.keys[0], Attempts: w.attempts, Delay: d}
	if gate != lease.NoGate {
		info.Gate = w.locker.nodes.Node(gate).Name
	}
	w.locker.observer.waitsFor(w.ctx, info, !w.waits)
	w.waits = true
}

// try makes one attempt. The first one does not enter the waiting list, unless others are known to wait.
func (w *waiter) try() (*Lock, *lease.Failure) {
	now := w.now()
	if !w.asked {
		w.pace.Restart(now)
	}
	a := approach{via: lease.Route{Gate: lease.NoGate, Places: w.caller.Places}}
	w.asked, w.polls, w.woken = true, false, false
	if w.attempts > 0 || w.findsQueue(now) {
		w.throughGate(&a, now)
	} else {
		w.askedAll = true
	}
	if a.via.List != nil || w.request.permits > 1 {
		a.persists, a.end = w.persists, w.pace.After(searchTimeouts*w.locker.nodes.TimeoutFor(w.request.ttl))
	}
	w.attempts++
	return w.locker.attempt(w.ctx, &w.request, a)
}

// throughGate makes an attempt enter the waiting list, and act on the latest notice from there.
func (w *waiter) throughGate(a *approach, now clock.Instant) {
	place, via := w.caller.List, &a.via
	via.Gate, via.List = w.locker.nodes.Gate(place.Key, now), place
	w.listenAt(via.Gate)
	w.polls = len(w.request.keys) > 1 || place.Poll() // the free permits of several keys are not those of a line
	via.Polls = w.polls && w.isDeaf()

	notice := place.TakeNotice()
	if notice.Permit != waiting.NoPermit {
		via.Permits = []int{notice.Permit}
		via.AtOnce, via.Yielded = notice.Turn, notice.HasYielded(now)
	}
	w.woken = via.AtOnce
	a.offerAll = w.polls || notice.Turn
}

// persists reports whether an attempt that the gate has refused should go on, in case the gate is wrong. The poller
// of a line does so now and then, and before it gives up.
func (w *waiter) persists(refusal *lease.Failure) bool {
	now, place := w.now(), w.caller.List
	if !w.polls {
		return w.pace.IsOver(now)
	}
	place.Sighted(refusal.Gate.Holder, now)
	firstForPermit := w.request.permits > 1 && w.attempts <= 2 // that for a plain lock has asked all nodes
	firstForReaders := w.request.shared && !w.askedAll         // those that follow it may wait for less than it does
	w.askedAll = true
	return place.ShouldLook(now) || w.pace.IsLast(now) || firstForPermit || firstForReaders
}

// findsQueue reports whether others wait for one of the keys at its gate. If so, it chooses the
// line of that key.
func (w *waiter) findsQueue(now clock.Instant) bool {
	i := slices.IndexFunc(w.caller.Places, func(p *waiting.Place) bool { return p.IsQueue(now) })
	if i >= 0 {
		w.caller.List = w.caller.Places[i]
	}
	return i >= 0
}
