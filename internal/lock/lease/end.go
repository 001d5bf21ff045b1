package lease

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
	"github.com/redlock-go/redlock/internal/lock/guard"
	"github.com/redlock-go/redlock/internal/lock/nodeset"
	"github.com/redlock-go/redlock/internal/phrase"
	"github.com/redlock-go/redlock/internal/wire/keyname"
)

// The caller of each unexported method in this file holds l.mu.

// checkTime ends the lease if its validity is over.
func (l *Lease) checkTime(now clock.Instant) {
	if l.stage != held || !l.until.Over(now) {
		return
	}
	if l.nodes.IsClosed() {
		l.endByClose()
		return
	}
	l.end(dropped, &endError{lease: l, class: ErrLost, why: l.whyExpired(now), renewal: l.renewal.err})
}

// longStall is how late the timer of a lease must be to show that the process has not been running.
const longStall = time.Second

// whyExpired says why the validity was not extended, as far as the lease can tell.
func (l *Lease) whyExpired(now clock.Instant) string {
	const ranOut = "its validity ran out"
	// A lease that reaches MaxHold ends a little early: by the drift, and by the rounding of its TTL to milliseconds.
	slack := l.table.cfg.Drift.Margin(min(l.longest, l.maxHold)) + time.Millisecond
	missedRenewal := l.renewal.isPlanned() && now.Since(l.renewal.next) > l.ttl/3
	switch {
	case l.maxHold > 0 && l.maxHoldEnd().Since(l.until) <= slack:
		return fmt.Sprintf("its %v of %v is over", phrase.MaxHold, phrase.Duration(l.maxHold))
	case missedRenewal || now.Since(l.until) > longStall:
		return ranOut + " while this process was paused or overloaded"
	case l.renewal.err != nil || l.renewal.running: // the nodes have not confirmed a renewal
		return ranOut
	case l.renewal.queued:
		return ranOut + " while its renewal was queued behind those of other locks"
	case !l.renewal.auto:
		return ranOut + ", because it was not renewed in time"
	}
	return ranOut
}

func (l *Lease) maxHoldEnd() clock.Instant { return l.start.Add(l.maxHold) }

func (l *Lease) lose(why string) { l.end(dropped, &endError{lease: l, class: ErrLost, why: why}) }

// Supervise ties the holder's work to the lease: when the lease ends, stop is called with the result of Err.
//
// The holder promises to stop its work and release the lease once shutdown is closed. So if shutdown is already closed
// when Table.Close runs, the lease stays held for up to a second while the work stops, instead of ending at once.
func (l *Lease) Supervise(shutdown <-chan struct{}, stop context.CancelCauseFunc) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		stop(l.err)
		return
	}
	l.holder.shutdown, l.holder.stopWork = shutdown, stop
}

// beginClose ends the lease, unless its holder is already shutting down (see Supervise). Such a lease stays held, but is no
// longer renewed or restored, so its validity is cut to end before nodes that restart could grant the key to another client.
func (l *Lease) beginClose() {
	select {
	case <-l.holder.shutdown:
		if now := l.nodes.Now(); l.stage == held {
			l.until = clock.Earlier(l.until, now.Add(guard.Grace/2))
			l.setTimer(now)
		}
	default:
		l.endByClose()
	}
}

// endByClose ends a lease because its Locker is closed. If the lease was released within MinHold, endByClose stops
// the timer of the hold.
func (l *Lease) endByClose() {
	if l.stage == kept {
		l.timer.Stop()
	}
	l.end(dropped, fmt.Errorf("redlock: %s: %w: %w", keyname.List(l.Keys()), ErrLost, nodeset.ErrClosed))
}

// Detach ends the lease without a loss or a release, and reports whether it was held.
func (l *Lease) Detach() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkTime(l.nodes.Now())
	l.checkGaps() // the next handle will know of no late restore
	if l.stage != held {
		return false
	}
	if l.latest != nil && l.latest.round.IsClosed() {
		// Forget the round, or ending the lease would cancel its unsent calls. Slow nodes need them, because no heal follows.
		l.latest = nil
	}
	l.end(detached, &endError{lease: l, class: ErrReleased, why: "its handle was detached"})
	return true
}

// LeaveLines gives up the lease's places, so that other callers of this process can ask the nodes for its keys. It is for
// a lease that another process may release, which the callers in line would not notice.
func (l *Lease) LeaveLines() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.table.hasLeftLines.Store(true)
	l.leaveLines()
}

func (l *Lease) leaveLines() {
	if len(l.places) > 0 {
		l.table.cfg.Lines.Abandon(l.places)
		l.places = nil
	}
}

// end ends the lease if it is held. It sends nothing: Release frees the keys, or they expire.
func (l *Lease) end(next stage, cause error) {
	if l.stage != held {
		return
	}
	l.stage = next
	l.err = cause
	l.timer.Stop()
	if l.lifetime != nil {
		l.lifetime.cancel(cause)
	}
	if l.holder.stopWork != nil {
		l.holder.stopWork(cause)
	}
	l.leavePacer()
	if l.latest != nil {
		l.latest.round.Cancel(cause) // a Renew that is waiting for this round fails with cause
		l.withdraw()
	}
	if next != kept {
		l.table.remove(l)
	}
	l.leaveLines() // does nothing in a release, which has taken the places and passes them on once the gates have answered
	if next == dropped {
		l.table.cfg.Observer.LockLost(l.holder.values, l.Key(), cause)
	}
	l.holder = holder{}
}

// endError is the reason why a lease has ended. Its text is built only when it is read.
type endError struct {
	lease   *Lease
	class   error
	why     string
	renewal error // the error of the last renewal; nil unless that renewal failed
}

func (e *endError) Error() string {
	text := fmt.Sprintf("redlock: %s: %v", keyname.List(e.lease.Keys()), e.class)
	if e.why != "" {
		text += ": " + e.why
	}
	if e.renewal != nil {
		text += "; the last renewal failed: " + strings.TrimPrefix(e.renewal.Error(), "redlock: ")
	}
	return text
}

func (e *endError) Unwrap() error { return e.class }

// As looks for target in the error of the last renewal. Unwrap leaves that error out, because the renewal's error
// class and ctx error do not describe how the lease has ended.
func (e *endError) As(target any) bool { return errors.As(e.renewal, target) }
