package redlock

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// This file has the states in which a waiter does not ask the nodes (see waiter.go), and the reports that the waiter
// makes to Trace and OnWait in these states.

// queue waits until the caller has a place in the line of each of its keys. It returns false if the wait limit, ctx or
// Close ends the wait first.
func (w *waiter) queue(last *lease.Failure) (seated bool) {
	w.state = queued
	w.report(last)
	w.listenAt(lease.NoGate)
	w.announce(0, lease.NoGate)
	timer := time.NewTimer(w.pace.Rest(w.now()))
	defer timer.Stop()
	for {
		select {
		case <-w.caller.Seated:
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

// sleepOrFollow waits until the next attempt should begin, and reports whether there should be another attempt. While
// the caller sleeps, it keeps only its place in the line of the key that was not free.
func (w *waiter) sleepOrFollow(failure *lease.Failure) bool {
	moved := w.moveTo(failure)
	w.postpone()
	if w.mayFollow(failure) {
		return w.follow(failure)
	}
	w.state = sleeping
	now, place := w.now(), w.caller.List
	loss := w.lossOf(failure, moved, now)
	delay := w.pace.Delay(loss, now, w.jitter)
	if loss.Refused && failure.Gate.Holder == wire.Reserved {
		_, permit := wire.SplitPermit(failure.Key)
		place.Yield(permit, loss.Left)
	}
	delay, over := w.pace.Fit(place.PlanPoll(delay), now, w.jitter())
	if delay > 0 {
		w.locker.lines.Keep(&w.caller)
		w.announce(delay, w.gate)
		w.report(failure)
	}
	woken := delay > 0 && w.sleep(delay, failure)
	if w.ended() != nil {
		return false
	}
	return woken || !over
}

// postpone makes the wait limit count from the moment when nodes that were started together may vote. It reports
// whether the wait now ends later than before.
func (w *waiter) postpone() bool {
	return w.pace.CountFrom(w.locker.nodes.Guard.Opens(w.request.forGuard(), w.now()))
}

// jitter returns a random number in [0, 1), which keeps waiters from asking in step.
func (w *waiter) jitter() float64 { return w.locker.nodes.Chance.Float64(w.request.owner) }

// mayFollow reports whether the caller can leave further attempts to the poller of its line.
func (w *waiter) mayFollow(f *lease.Failure) bool {
	if w.polls || w.gate == lease.NoGate || !f.Denied {
		return false
	}
	lostTurnElsewhere := w.way == lease.OnItsTurn && !f.RefusedAtGate() // then the caller must enter the list again
	return !lostTurnElsewhere
}

// follow sleeps until the caller is woken, or becomes the poller. It reports whether there should be another attempt.
func (w *waiter) follow(f *lease.Failure) bool {
	pollIn := time.Duration(math.MaxInt64)
	if f.RefusedAtGate() && f.Gate.Timed {
		pollIn = f.Gate.Left
	}
	if !w.caller.List.Follow(pollIn) {
		return !w.pace.IsOver(w.now())
	}
	w.state = following
	w.announce(0, w.gate)
	w.report(f)
	rest := w.pace.Rest(w.now())
	return rest > 0 && w.sleep(rest, f)
}

// moveTo makes a caller with several keys wait in the line of the key that was not free. It reports whether the caller
// has changed lines.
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
		return loss
	}
	listener, listed := w.locker.nodes.Node(w.gate).Listener, w.caller.List.IsListed()
	loss.Refused = !moved
	loss.Deaf = listed && w.isDeaf()
	loss.Listed = listed && listener.IsHearing() && !loss.Deaf
	loss.Timed, loss.Left = f.Gate.Timed, f.Gate.Left
	seenFor := w.caller.List.Sighted(f.Gate.Holder, now)
	if wire.OwnerOf(f.Gate.Holder) == "" { // another library's token, whose release sends no wake-up
		loss.Foreign = seenFor
	}
	return loss
}

// isDeaf reports whether wake-ups from the gate are known not to arrive.
func (w *waiter) isDeaf() bool {
	return w.locker.nodes.Node(w.gate).Listener.Polling() != nil || w.caller.List.HasMissedTurn()
}

// listenAt makes the waiter listen for wake-ups from the given gate instead of its previous gate. With NoGate, the
// waiter stops listening.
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

// sleep blocks until d has passed, a notice is due, or ctx or Close ends the call. It reports whether a notice ended
// the sleep. Once the time to wait is over, sleep ignores notices, because ctx is about to end the call.
func (w *waiter) sleep(d time.Duration, last *lease.Failure) (woken bool) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	place := w.caller.List
	signal := place.Signal()
	for {
		var due <-chan time.Time
		if notice, now := place.Notice(), w.now(); !notice.IsZero() && !w.pace.IsOver(now) {
			if notice.Due.Over(now) {
				return true
			}
			due = time.After(notice.Due.Left(now))
		}
		select {
		case <-signal:
		case <-due:
		case <-w.nextReport():
			w.report(last)
		case <-timer.C:
			return false
		case <-w.ctx.Done():
			return false
		case <-w.locker.nodes.Context().Done():
			return false
		}
	}
}

// announce calls Trace.Waiting when the caller starts to wait, and before each further stretch of waiting. d is the
// planned length of the stretch, or 0 if the caller is queued or follows a poller.
func (w *waiter) announce(d time.Duration, gate int) {
	info := WaitInfo{Key: w.request.keys[0], Attempts: w.attempts, Delay: d}
	if gate != lease.NoGate {
		info.Gate = w.locker.nodes.Node(gate).Name
	}
	w.locker.observer.waitsFor(w.ctx, info, !w.announced)
	w.announced = true
}

const (
	// reportPeriod is how often a caller with OnWait looks for an outage while it sleeps.
	reportPeriod = time.Second

	// outageReportPeriod is how often OnWait is called during an outage, because the causes may change meanwhile.
	outageReportPeriod = 10 * time.Second
)

// nextReport returns a channel that tells a sleeping caller to report again, or nil without OnWait.
func (w *waiter) nextReport() <-chan time.Time {
	if w.request.onWait == nil {
		return nil
	}
	return time.After(reportPeriod)
}

// report calls OnWait with the reason for waiting, if the class of that reason has changed since the last call. During
// an outage it also calls OnWait once every outageReportPeriod.
func (w *waiter) report(failure *lease.Failure) {
	if w.request.onWait == nil {
		return
	}
	if failure.Denied {
		failure = cmp.Or(w.locker.outage(&w.request), failure)
	}
	now, class := w.now(), ErrNoQuorum
	if failure.Denied {
		class = ErrHeld
	}
	isOutageDue := class == ErrNoQuorum && now.Since(w.reportedAt) >= outageReportPeriod
	if class == w.reported && !isOutageDue {
		return
	}
	w.reported, w.reportedAt = class, now
	s := shield{name: "OnWait", log: w.locker.cfg.logger} // a panic would leave the local queue blocked
	defer s.catch()
	(*w.request.onWait)(w.locker.requestError(&w.request, failure.After(now.Since(w.begin))))
}
