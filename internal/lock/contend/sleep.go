package contend

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/lease"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/lock/round"
	"github.com/redlock-go/redlock/internal/lock/waiting"
	"github.com/redlock-go/redlock/internal/wire"
)

// This file has the states in which a waiter does not ask the nodes (see waiter.go), and the reports that the waiter
// makes to Trace and OnWait in these states.

// queue waits until the caller has a place in the line of each of its keys. It returns false if the wait limit, ctx or
// Close ends the wait first.
func (w *Waiter) queue(last *lease.Failure) (seated bool) {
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
		case <-w.advisers.Nodes.Context().Done():
		}
		return false
	}
}

// sleepOrFollow waits until the next attempt should begin, and reports whether there should be another attempt. While
// the caller sleeps, it keeps only its place in the line of the key that was not free.
func (w *Waiter) sleepOrFollow(failure *lease.Failure) bool {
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
		w.advisers.Lines.Keep(&w.caller)
		w.announce(delay, w.gate)
		w.report(failure)
	}
	woken := delay > 0 && w.sleep(delay, failure)
	if w.ended() != nil {
		return false
	}
	return woken || !over
}

// postpone starts the caller's wait limit only after a pause in voting that the call waits for. It reports whether the wait now
// ends later than before.
func (w *Waiter) postpone() bool {
	return w.pace.CountFrom(clock.Later(w.advisers.Nodes.Guard.Opens(w.request.Request, w.now()), w.pauseEnd()))
}

// pauseEnd returns when young nodes get, or got, the votes for which the call waits beyond its limit. It is zero if there are none.
func (w *Waiter) pauseEnd() clock.Instant { return w.advisers.awaitedEnd(w.ctx, w.request, w.call) }

// jitter returns a random number in [0, 1), which keeps waiters from asking in step.
func (w *Waiter) jitter() float64 { return w.advisers.Nodes.Chance.Float64(w.request.Owner) }

// mayFollow reports whether the caller can leave further attempts to the poller of its line.
func (w *Waiter) mayFollow(f *lease.Failure) bool {
	if w.polls || w.gate == lease.NoGate || !f.Denied {
		return false
	}
	// The gate takes a caller off the waiting list when its turn comes. If other nodes then refuse, it must ask again itself.
	lostTurnElsewhere := w.way == lease.OnItsTurn && !f.RefusedAtGate()
	return !lostTurnElsewhere
}

// follow sleeps until the caller is woken, or becomes the poller. It reports whether there should be another attempt.
func (w *Waiter) follow(f *lease.Failure) bool {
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

// moveTo makes a caller with several keys wait in the line of the key that was not free. Only releases of that key wake
// the caller, even if it waits for a permit that another of its keys could free. It reports whether the caller has changed lines.
func (w *Waiter) moveTo(failure *lease.Failure) (moved bool) {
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
func (w *Waiter) lossOf(f *lease.Failure, moved bool, now clock.Instant) waiting.Loss {
	loss := waiting.Loss{
		Held: f.Denied, Gated: f.Gate != nil && w.gate != lease.NoGate, Foreign: waiting.NotForeign, Elapsed: f.Elapsed,
	}
	if !loss.Gated || !f.RefusedAtGate() {
		return loss
	}
	listener, listed := w.advisers.Nodes.Node(w.gate).Listener, w.caller.List.IsListed()
	loss.Refused = !moved
	loss.Deaf = listed && w.isDeaf()
	loss.Listed = listed && listener.IsHearing() && !loss.Deaf && !w.mayMissRelease()
	loss.Timed, loss.Left = f.Gate.Timed, f.Gate.Left
	seenFor := w.caller.List.Sighted(f.Gate.Holder, now)
	if wire.OwnerOf(f.Gate.Holder) == "" { // another library's token, whose release sends no wake-up
		loss.Foreign = seenFor
	}
	return loss
}

// mayMissRelease reports whether the holder may still trust a full gate that this waiter has left. A full server goes on
// renewing keys and granting readers and permits, so the holder need not have met a refusal. And the holder may learn only
// seconds later than this waiter that the server is about to evict.
func (w *Waiter) mayMissRelease() bool {
	nodes := w.advisers.Nodes
	key := w.caller.List.Key
	first := nodes.Node(nodes.GateAmong(key, func(n *nodeset.Node) bool { return !n.IsDown() }))
	return first.Index != w.gate && (first.IsAboutToEvict(key) || wire.Cause(first.Health()) == "full")
}

// isDeaf reports whether wake-ups from the gate are known not to arrive.
func (w *Waiter) isDeaf() bool {
	return w.advisers.Nodes.Node(w.gate).Listener.Polling() != nil || w.caller.List.HasMissedTurn()
}

// listenAt makes the waiter listen for wake-ups from the given gate instead of its previous gate. With NoGate, the
// waiter stops listening.
func (w *Waiter) listenAt(gate int) {
	if gate == w.gate {
		return
	}
	nodes := w.advisers.Nodes
	if w.gate != lease.NoGate {
		nodes.Node(w.gate).Listener.Quit()
	}
	w.gate = gate
	if gate != lease.NoGate {
		nodes.Node(gate).Listener.Join(w.caller.List.Key, nodes.Go)
	}
}

// sleep blocks until d has passed, a [waiting.Notice] tells the caller to try again (woken), or ctx or Close ends the
// call. Once the time to wait is over, sleep ignores notices, because ctx is about to end the call.
func (w *Waiter) sleep(d time.Duration, last *lease.Failure) (woken bool) {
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
		case <-w.advisers.Nodes.Context().Done():
			return false
		}
	}
}

func (w *Waiter) announce(d time.Duration, gate int) {
	name := ""
	if gate != lease.NoGate {
		name = w.advisers.Nodes.Node(gate).Name
	}
	w.advisers.beginWait(w.call)
	w.events.Waiting(w.attempts, d, name)
}

const (
	// reportPeriod is how often a sleeping caller with OnWait checks for an outage, in which too few nodes can vote.
	reportPeriod = time.Second

	// outageReportPeriod is how often OnWait is called during an outage, because the causes may change meanwhile.
	outageReportPeriod = 10 * time.Second
)

// nextReport returns a channel that tells a sleeping caller to report again, or nil without OnWait.
func (w *Waiter) nextReport() <-chan time.Time {
	if !w.reports {
		return nil
	}
	return time.After(reportPeriod)
}

// report calls OnWait with the reason for waiting: the first time, and whenever the reason changes between a held key, a
// pause and an outage of the nodes. Without a quorum it also calls OnWait once every outageReportPeriod.
func (w *Waiter) report(failure *lease.Failure) {
	if !w.reports {
		return
	}
	if failure.IsSplit() && !w.staysSplit { // a rival is in the way
		failure = failure.AsDenied()
	}
	if failure.Denied {
		failure = cmp.Or(w.outage(), failure)
	}
	now := w.now()
	isOutageDue := !failure.Denied && now.Since(w.reportedAt) >= outageReportPeriod
	isPause := !failure.Denied && w.advisers.Nodes.QuorumIn(w.request.Request, now) > 0
	if w.reported != nil && w.reported.Denied == failure.Denied && w.reportedPause == isPause && !isOutageDue {
		return
	}
	w.reported, w.reportedAt, w.reportedPause = failure, now, isPause
	w.events.Report(failure, !w.pauseEnd().Over(now))
}

// outage returns a failure if too few nodes could vote now, and otherwise nil. A refusal by the gate says nothing about
// the other nodes, so without this check a standby that could never take over would look healthy.
func (w *Waiter) outage() *lease.Failure {
	nodes, f := w.advisers.Nodes, &lease.Failure{Op: lease.OpAcquire, TTL: w.request.TTL}
	for i, n := range nodes.All() {
		err := cmp.Or(n.Health(), nodes.Guard.Judge(i, w.request.Request, nodes.Now()).Err())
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
