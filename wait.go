package redlock

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lease"
	"github.com/redlock-go/redlock/internal/round"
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
		return nil, l.requestError(&q, q.notAsked(ErrClosed))
	}
	defer l.nodes.Leave()
	begin, limit := l.nodes.Now(), l.cfg.wait
	if q.waitSet {
		limit = q.wait
	}
	w := &waiter{
		locker: l, ctx: ctx, request: q, begin: begin, gate: lease.NoGate,
		caller: waiting.NewCaller(l.leases.StoredKeys(keys), q.permits),
		pace:   waiting.NewPace(ctx, begin, limit, q.waitSet, l.cfg.backoffBase, l.cfg.backoffMax),
	}
	k, failure := w.acquire()
	if failure != nil {
		err = l.requestError(&q, failure)
	}
	if w.waits {
		info := WaitedInfo{Key: keys[0], Attempts: w.attempts, Elapsed: l.nodes.Now().Since(begin), Err: err}
		l.observer.waitDone(ctx, info)
	}
	return k, err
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
	freed    bool // the key may be free: ask all nodes next, and not only the gate

	reported   error // the class of the latest reason given to OnWait
	reportedAt clock.Instant
}

const (
	// askAllPeriod is how often one waiter of this process asks all nodes, while all of them meet the same
	// token at the gate. The process of this token may have ended, and the key may be free on a quorum.
	askAllPeriod = 2 * time.Second

	// outageReportPeriod is how often OnWait hears of an outage, whose causes may change while it lasts.
	outageReportPeriod = 10 * time.Second
)

func (w *waiter) acquire() (*Lock, *lease.Failure) {
	k, failure := w.makeAttempts()
	w.listenAt(lease.NoGate)
	if failure == nil {
		return k, nil // the lock keeps the places
	}
	w.locker.lines.Quit(&w.caller)
	if failure.IsTie() && w.ended() == nil {
		return w.locker.settleTie(w.ctx, &w.request, failure, w.begin)
	}
	failure.Elapsed = w.now().Since(w.begin)
	return nil, failure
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
			w.report(last)
			if !w.queue() {
				break
			}
		}
		k, failure := w.try()
		if failure == nil {
			return k, nil
		}
		ended := w.ended() != nil
		if last == nil || !ended {
			last = failure
		}
		if ended || !w.rest(failure) {
			break
		}
	}
	last.Cause = cmp.Or(w.ended(), last.Cause)
	return nil, last
}

// queue waits for the places in the local queue. It returns false if the wait limit, ctx or Close has ended
// the waiting.
func (w *waiter) queue() (seated bool) {
	w.listenAt(lease.NoGate)
	w.pace.Restart()
	w.announce(0, lease.NoGate)
	var over <-chan time.Time
	if w.pace.IsBounded() {
		timer := time.NewTimer(w.pace.Rest(w.now()))
		defer timer.Stop()
		over = timer.C
	}
	select {
	case <-w.caller.Turn:
		return true
	case <-over:
		return w.postpone() && w.queue()
	case <-w.ctx.Done():
	case <-w.locker.nodes.Context().Done():
	}
	return false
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

// try makes one attempt. The first attempt asks all nodes at once, unless others are known to wait.
// The others go through the gate, and now and then to all nodes too.
func (w *waiter) try() (*Lock, *lease.Failure) {
	now := w.now()
	queues := w.attempts > 0 || w.findsQueue(now)
	place := w.caller.List
	via := lease.Route{Gate: lease.NoGate, Places: w.caller.Places}
	if queues {
		via.Gate = w.locker.nodes.Gate(place.Key, now)
		via.AtOnce = w.freed
		via.List = place
	}
	w.freed = false
	w.attempts++
	w.listenAt(via.Gate)
	select {
	case <-place.Notice: // an old wake-up; this attempt asks the gate anyway
	default:
	}
	return w.locker.attempt(w.ctx, &w.request, via)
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

// rest waits until the next attempt should begin. Meanwhile it keeps only its place in the line of
// the blocked key. It reports whether there should be another attempt.
func (w *waiter) rest(failure *lease.Failure) bool {
	moved := w.moveTo(failure)
	w.postpone()
	now := w.now()
	delay, over := w.pace.Next(w.lossOf(failure, moved, now), now, rand.Float64)
	if w.freed && !over {
		delay = 0
	}
	if delay > 0 {
		w.locker.lines.Keep(&w.caller)
		w.announce(delay, w.gate)
		w.report(failure)
	}
	woken := delay > 0 && w.sleep(delay)
	return w.ended() == nil && (woken || !over)
}

// moveTo chooses the line of the blocked key for the next attempt.
func (w *waiter) moveTo(failure *lease.Failure) (moved bool) {
	places := w.caller.Places
	if len(places) == 1 || !failure.Denied {
		return false
	}
	place := places[slices.IndexFunc(places, func(p *waiting.Place) bool { return p.Key == wire.KeyOf(failure.Key) })]
	moved = place != w.caller.List
	w.caller.List = place
	return moved
}

// lossOf returns why an attempt was lost, in the terms needed to plan the next one.
func (w *waiter) lossOf(f *lease.Failure, moved bool, now clock.Instant) waiting.Loss {
	loss := waiting.Loss{
		Held: f.Denied, Gated: f.Gate != nil && w.gate != lease.NoGate, Foreign: waiting.NotForeign, Elapsed: f.Elapsed,
	}
	if !loss.Gated || !f.RefusedAtGate() {
		if loss.Gated && w.request.permits > 1 { // the gate may also have refused permits that are free
			_, w.freed = w.caller.List.Sighted("", now, askAllPeriod)
		}
		return loss
	}
	seenFor, askAll := w.caller.List.Sighted(f.Gate.Holder, now, askAllPeriod)
	w.freed = askAll
	loss.Refused = !moved
	loss.Listed = f.Gate.Since > 0 && w.locker.nodes.Node(w.gate).Listener.IsHearing()
	loss.Timed, loss.Left = f.Gate.Timed, f.Gate.Left
	if wire.OwnerOf(f.Gate.Holder) == "" { // not a token of this library: its release will not wake us
		loss.Foreign = seenFor
	}
	return loss
}

// listenAt moves to the listener of another node, or to none for NoGate.
func (w *waiter) listenAt(gate int) {
	if gate == w.gate {
		return
	}
	nodes := w.locker.nodes
	if w.gate != lease.NoGate {
		nodes.Node(w.gate).Listener.Quit()
	}
	w.gate = gate
	if gate != lease.NoGate {
		nodes.Node(gate).Listener.Join(w.caller.List.Key, nodes.Go)
	}
}

// sleep returns after d, after a wake-up, or at the end of the call. Once the time to wait is over,
// wake-ups are ignored: ctx is about to end the call.
func (w *waiter) sleep(d time.Duration) (woken bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	notice := w.caller.List.Notice
	for {
		select {
		case w.freed = <-notice:
			if !w.pace.IsOver(w.now()) {
				return true
			}
			notice = nil
		case <-timer.C:
			return false
		case <-w.ctx.Done():
			return false
		case <-w.locker.nodes.Context().Done():
			return false
		}
	}
}

// report gives OnWait the reason for waiting, unless that is known already.
func (w *waiter) report(failure *lease.Failure) {
	if w.request.onWait == nil {
		return
	}
	if failure.Denied {
		failure = cmp.Or(w.outage(), failure)
	}
	now, class := w.now(), ErrNoQuorum
	if failure.Denied {
		class = ErrHeld
	}
	if class == w.reported && (class == ErrHeld || now.Since(w.reportedAt) < outageReportPeriod) {
		return
	}
	w.reported, w.reportedAt = class, now
	reason := *failure
	reason.Elapsed = now.Since(w.begin)
	s := shield{name: "OnWait", log: w.locker.cfg.logger} // a panic would leave the local queue blocked
	defer s.catch()
	(*w.request.onWait)(w.locker.requestError(&w.request, &reason))
}

// outage returns a failure if too few nodes could vote now, and otherwise nil. The gate's refusal does not
// show that, so a standby that could never take over would look healthy.
func (w *waiter) outage() *lease.Failure {
	nodes, f := w.locker.nodes, w.request.notAsked(nil)
	for i, n := range nodes.All() {
		err := cmp.Or(n.Err(), nodes.Guard.Withheld(i, w.request.forGuard(), w.now()))
		if err != nil {
			f.Tally.Failed++
		}
		f.Reasons = append(f.Reasons, cmp.Or(err, round.ErrNotAsked))
	}
	if nodes.Len()-f.Tally.Failed >= nodes.Quorum {
		return nil
	}
	return f
}
