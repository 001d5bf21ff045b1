package lease

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// A lease at rest has no goroutine. It has one timer, for the end of its validity and for its next renewal.

// startTimer starts the timer of a lease that has just become held. The caller holds l.mu.
func (l *Lease) startTimer(now clock.Instant) {
	l.timer = time.AfterFunc(l.nextEventIn(now), l.onTimer)
}

// setTimer resets the timer of a held lease to the next event. The caller holds l.mu.
func (l *Lease) setTimer(now clock.Instant) {
	if l.stage == held {
		l.timer.Reset(l.nextEventIn(now))
	}
}

// nextEventIn returns the time to the end of the validity, or to the next automatic renewal if the renewal is due
// earlier. The caller holds l.mu.
func (l *Lease) nextEventIn(now clock.Instant) time.Duration {
	next := l.until
	if l.renewal.isPlanned() && !l.nodes.IsClosed() {
		next = clock.Earlier(next, l.renewal.next)
	}
	return max(0, next.Left(now))
}

// onTimer runs when the validity is over or a renewal is due. If too many renewals are in flight, the renewal is queued.
func (l *Lease) onTimer() {
	l.mu.Lock()
	now, admitted := l.nodes.Now(), false
	l.checkTime(now)
	if l.isDue(now) {
		l.renewal.queued = true
		admitted = l.table.renewals.Enter(l, l.rank())
	}
	l.setTimer(now)
	l.mu.Unlock()
	if admitted {
		l.autoRenew()
	}
}
