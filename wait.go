package redlock

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/waiting"
	"github.com/redlock-go/redlock/internal/wire"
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
// Waiting callers get the key in order of arrival, about one round trip after it is free. Callers
// of one Locker queue among themselves. Lockers queue in a list on one of the nodes, the gate of
// the key. A release wakes the first of them. A first attempt, or a retry after a back-off, may
// occasionally get ahead of the queue. If a wake-up gets lost, the next attempt comes after a
// back-off with full jitter (WithBackoff), or when the key's TTL is over.
//
// Clients of other libraries release without waking anybody. Behind such a holder the first waiter
// of each Locker polls the gate every 10 to 100 ms. The interval is about a quarter of the time
// since it first saw the holder there. So on average the waiter is late by an eighth of the hold,
// but never by much more than 100 ms.
//
// The errors are those of TryAcquire, with the reason of the last attempt. If ctx ended the
// waiting, the error also wraps ctx's error. Elapsed in the *QuorumError is the time of the whole
// call. If other callers of this Locker came first and no node was asked, the error is ErrHeld too.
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
	if !l.enter() {
		return nil, l.notAsked(&q, ErrNotAcquired, ErrClosed)
	}
	defer l.leave()
	begin, limit := l.clock(), l.cfg.wait
	if q.waitSet {
		limit = q.wait
	}
	w := &waiter{
		Caller: waiting.NewCaller(l.stored(keys), q.permits), Locker: l, ctx: ctx, request: q, begin: begin, gate: noGate,
		pace: waiting.NewPace(ctx, begin, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax),
	}
	k, failure := w.acquire()
	if failure != nil {
		err = failure
	}
	if w.waits {
		info := WaitedInfo{Key: keys[0], Attempts: w.attempts, Elapsed: l.clock().Since(begin), Err: err}
		l.observer.waitDone(ctx, info)
	}
	return k, err
}

// waiter is one call of Acquire.
type waiter struct {
	waiting.Caller
	*Locker
	request
	ctx      context.Context
	begin    clock.Instant
	pace     waiting.Pace
	gate     int // where it listens, or noGate
	attempts int
	waits    bool
	freed    bool // the key may be free: ask all nodes next, and not only the gate

	reported   error // the class of the latest reason given to OnWait
	reportedAt clock.Instant
}

// askAllPeriod is how often one waiter of this process asks all nodes, while all of them meet the
// same token at the gate. The process of this token may have ended, and the key may be free on a
// quorum.
const askAllPeriod = 2 * time.Second

func (w *waiter) acquire() (*Lock, *QuorumError) {
	k, failure := w.makeAttempts()
	w.listenAt(noGate)
	if failure == nil {
		return k, nil // the lock keeps the places
	}
	w.lines.Quit(&w.Caller)
	if failure.isTied() && w.ended() == nil {
		k, failure = w.breakTie(w.ctx, &w.request, failure)
	}
	if failure != nil {
		return nil, failure.after(w.clock().Since(w.begin), failure.cause)
	}
	return k, nil
}

// makeAttempts makes attempts until it wins or the time is over. Before each attempt it needs the
// places in all lines. It returns the error of the last attempt, but prefers one that was not cut
// short. Without any attempt, the error says that others were first.
func (w *waiter) makeAttempts() (*Lock, *QuorumError) {
	var last *QuorumError
	for {
		if !w.lines.Seat(&w.Caller) {
			if last == nil {
				last = w.notAsked(&w.request, errAwaited, nil)
			}
			w.report(last)
			if seated, cause := w.queue(); !seated {
				return nil, last.after(0, cause)
			}
		}
		k, failure := w.try()
		if failure == nil {
			return k, nil
		}
		cause := w.ended()
		if last == nil || cause == nil {
			last = failure
		}
		if cause != nil || !w.rest(failure) {
			return nil, last.after(0, w.ended())
		}
	}
}

// queue waits for the places in the local queue. If it does not get them, it returns the cause. The
// cause is nil if the wait limit ended the waiting.
func (w *waiter) queue() (seated bool, cause error) {
	w.listenAt(noGate)
	w.pace.Restart()
	w.announce(0, noGate)
	var over <-chan time.Time
	if w.pace.IsBounded() {
		timer := time.NewTimer(w.pace.Rest(w.clock()))
		defer timer.Stop()
		over = timer.C
	}
	select {
	case <-w.Turn:
		return true, nil
	case <-over:
		if w.postpone() {
			return w.queue()
		}
	case <-w.ctx.Done():
	case <-w.life.Done():
	}
	return false, w.ended()
}

// ended returns ErrClosed or ctx's error if one of them has ended the call. It does not consider
// the wait limit.
func (w *waiter) ended() error { return w.endOf(w.ctx) }

// postpone lets the wait limit count from when nodes that were started together get their votes. It
// reports whether that has moved the limit.
func (w *waiter) postpone() bool { return w.pace.CountFrom(w.guard.Opens(w.lease(), w.clock())) }

// announce reports the start of the waiting, or its next stretch of length d.
func (w *waiter) announce(d time.Duration, gate int) {
	info := WaitInfo{Key: w.keys[0], Attempts: w.attempts, Delay: d}
	if gate != noGate {
		info.Gate = w.nodes[gate].name
	}
	w.observer.waitsFor(w.ctx, info, !w.waits)
	w.waits = true
}

// try makes one attempt. The first attempt asks all nodes at once, unless others are known to wait.
// The others go through the gate, and now and then to all nodes too.
func (w *waiter) try() (*Lock, *QuorumError) {
	now := w.clock()
	queues := w.attempts > 0 || w.findsQueue(now)
	p := w.List
	via := route{gate: noGate, places: w.Places}
	if queues {
		via.gate, via.atOnce, via.list = w.nodeSet.gate(p.Key, now), w.freed, p
	}
	w.freed = false
	w.attempts++
	w.listenAt(via.gate)
	select {
	case <-p.Notice: // an old wake-up; this attempt asks the gate anyway
	default:
	}
	return w.attempt(w.ctx, &w.request, via)
}

// findsQueue reports whether others wait for one of the keys at its gate. If so, it chooses the
// line of that key.
func (w *waiter) findsQueue(now clock.Instant) bool {
	i := slices.IndexFunc(w.Places, func(p *waiting.Place) bool { return p.IsQueue(now) })
	if i >= 0 {
		w.List = w.Places[i]
	}
	return i >= 0
}

// rest waits until the next attempt should begin. Meanwhile it keeps only its place in the line of
// the blocked key. It reports whether there should be another attempt.
func (w *waiter) rest(failure *QuorumError) bool {
	moved := w.moveTo(failure)
	w.postpone()
	now := w.clock()
	delay, over := w.pace.Next(w.lossOf(failure, moved, now), now, rand.Float64)
	if w.freed && !over {
		delay = 0
	}
	if delay > 0 {
		w.lines.Keep(&w.Caller)
		w.announce(delay, w.gate)
		w.report(failure)
	}
	woken := delay > 0 && w.sleep(delay)
	return w.ended() == nil && (woken || !over)
}

// moveTo chooses the line of the blocked key for the next attempt.
func (w *waiter) moveTo(failure *QuorumError) (moved bool) {
	if len(w.Places) == 1 || failure.class != ErrHeld {
		return false
	}
	p := w.Places[slices.IndexFunc(w.Places, func(p *waiting.Place) bool { return p.Key == wire.KeyOf(failure.blocked) })]
	moved = p != w.List
	w.List = p
	return moved
}

// lossOf returns why an attempt was lost, in the terms needed to plan the next one.
func (w *waiter) lossOf(f *QuorumError, moved bool, now clock.Instant) waiting.Loss {
	l := waiting.Loss{Held: f.class == ErrHeld, Gated: f.gate != nil && w.gate != noGate, Foreign: waiting.NotForeign, Elapsed: f.Elapsed}
	if !l.Gated || !f.refusedAtGate() {
		if l.Gated && w.permits > 1 { // the gate may also have refused permits that are free
			_, w.freed = w.List.Sighted("", now, askAllPeriod)
		}
		return l
	}
	a := f.gate
	long, askAll := w.List.Sighted(a.Holder, now, askAllPeriod)
	w.freed = askAll
	l.Refused, l.Listed = !moved, a.Since > 0 && w.isHearing()
	l.Timed, l.Left = a.Timed, a.Left
	if ownerOf(a.Holder) == "" { // not a token of this library: its release will not wake us
		l.Foreign = long
	}
	return l
}

// listenAt moves to the listener of another node, or to none for noGate.
func (w *waiter) listenAt(gate int) {
	if gate == w.gate {
		return
	}
	if w.gate != noGate {
		w.listeners[w.gate].Quit()
	}
	if w.gate = gate; gate != noGate {
		w.listeners[gate].Join(w.List.Key, w.spawn)
	}
}

func (w *waiter) isHearing() bool { return w.gate != noGate && w.listeners[w.gate].IsHearing() }

// sleep returns after d, after a wake-up, or at the end of the call. Once the time to wait is over,
// wake-ups are ignored: ctx is about to end the call.
func (w *waiter) sleep(d time.Duration) (woken bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	notice := w.List.Notice
	for {
		select {
		case w.freed = <-notice:
			if !w.pace.IsOver(w.clock()) {
				return true
			}
			notice = nil
		case <-timer.C:
			return false
		case <-w.ctx.Done():
			return false
		case <-w.life.Done():
			return false
		}
	}
}

// breakTie follows an attempt that has shared the votes with other callers. It does what Acquire does,
// for one node timeout: all of them go through the gate, so one is first. The refusals may also come
// from a holder that lacks some nodes, so it looks for one before each attempt.
func (l *Locker) breakTie(ctx context.Context, q *request, failure *QuorumError) (k *Lock, _ *QuorumError) {
	timeout, trip := l.nodeTimeout(q.ttl), failure.trip
	end := l.clock().Add(timeout)
	for n := 0; failure != nil && failure.cause == nil && (failure.class == ErrHeld || failure.isTied()); n++ {
		permits := permitNames(wire.KeyOf(failure.blocked), q.permits)
		if l.areHeld(ctx, permits, min(max(trip+trip/2, time.Millisecond), end.Left(l.clock()))) {
			return nil, failure.as(ErrHeld)
		}
		if n > 0 {
			_ = l.pause(ctx, waiting.Backoff(max(trip, time.Millisecond)/2, timeout/8, n-1, rand.Float64()))
		}
		if cause := l.endOf(ctx); cause != nil || n > 0 && end.Over(l.clock()) {
			return nil, failure.after(0, cause)
		}
		gate := l.metGate(failure.blocked, l.clock())
		if n > 0 {
			gate = l.tieGate(failure.blocked, q.lease(), l.clock())
		}
		// Now and then all nodes are asked, because the gate may keep the token of a process that has ended.
		k, failure = l.attempt(ctx, q, route{gate: gate, atOnce: n%4 == 3})
	}
	return k, failure
}
