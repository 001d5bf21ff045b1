// Package pulse has the clock for time limits on servers, which stands still while this process does.
//
// # Promises
//
//   - A [Pulse] leaves out the time that the process loses while it beats, apart from one [Period].
//   - A Pulse that is neither touched nor held stops beating. It then costs nothing, and runs like its clock.
//   - The methods of a Pulse never block, and are safe for concurrent use.
package pulse

import (
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	Period    = 10 * time.Millisecond // between two beats; a late beat shows how late timers are
	beatSlack = 3 * time.Millisecond  // a timer may be this late on a healthy machine
)

// Pulse is a clock for limits on servers. It stands still while this process does: after it was
// stopped, throttled or starved, a process must not blame a server for the silence. The pulse beats
// while calls are under way. A late beat shows how much time was lost.
type Pulse struct {
	clock func() clock.Instant
	base  clock.Instant
	keep  time.Duration // it beats for this long after the last call

	state atomic.Pointer[beat]
	until atomic.Int64 // when to stop beating, since base
	holds atomic.Int32 // it also beats while there are any
	armed atomic.Bool
}

// beat is one beat. due counts from base.
type beat struct {
	at   time.Duration // by the pulse; never negative, so that never minus it cannot overflow
	due  time.Duration // when the next one is; 0: there is none
	lost time.Duration // time that this process has lost so far
}

// New returns a Pulse that beats for keep after each Touch.
func New(now func() clock.Instant, keep time.Duration) *Pulse {
	p := &Pulse{clock: now, base: now(), keep: keep}
	p.state.Store(&beat{})
	return p
}

// Now returns for how long this process has run since the Pulse was made.
func (p *Pulse) Now() time.Duration { return p.At(p.clock()) }

// At is Now for an instant read before. If the process has lost time since then, that is not taken
// off: the result is not before the last beat.
func (p *Pulse) At(now clock.Instant) time.Duration {
	elapsed := now.Since(p.base)
	b := p.state.Load()
	return max(b.at, elapsed-b.lost-b.late(elapsed))
}

// Moment is one reading of both the clock and the pulse.
type Moment struct {
	Clock clock.Instant
	Pulse time.Duration
}

// Moment reads the clock and the pulse.
func (p *Pulse) Moment() Moment {
	now := p.clock()
	return Moment{now, p.At(now)}
}

// Latency returns the time since an earlier moment by the pulse, without the steps of the clock.
func (m Moment) Latency(earlier Moment) time.Duration {
	return max(0, m.Pulse-earlier.Pulse+m.Clock.Latency(earlier.Clock)-m.Clock.Since(earlier.Clock))
}

// late returns the time lost since the beat.
func (b *beat) late(elapsed time.Duration) time.Duration {
	if b.due == 0 || elapsed-b.due < beatSlack {
		return 0
	}
	return elapsed - b.due
}

// Touch keeps the pulse beating for a while.
func (p *Pulse) Touch(now clock.Instant) {
	until := int64(now.Since(p.base) + p.keep)
	if until-p.until.Load() > int64(p.keep/4) {
		p.until.Store(until)
	}
	p.start()
}

// Rest ends the beats that wait for a next call. Open batches keep the pulse beating.
func (p *Pulse) Rest() { p.until.Store(0) }

// Hold keeps the pulse beating until LetGo.
func (p *Pulse) Hold() {
	p.holds.Add(1)
	p.start()
}

// LetGo ends one Hold.
func (p *Pulse) LetGo() { p.holds.Add(-1) }

func (p *Pulse) needed(elapsed time.Duration) bool {
	return int64(elapsed) < p.until.Load() || p.holds.Load() > 0
}

func (p *Pulse) start() {
	if !p.armed.Load() && p.armed.CompareAndSwap(false, true) {
		p.arm(p.state.Load().lost)
	}
}

func (p *Pulse) arm(lost time.Duration) {
	elapsed := p.clock().Since(p.base)
	p.state.Store(&beat{at: max(0, elapsed-lost), due: elapsed + Period, lost: lost})
	time.AfterFunc(Period, p.beat)
}

func (p *Pulse) beat() {
	b, elapsed := p.state.Load(), p.clock().Since(p.base)
	lost := b.lost + b.late(elapsed)
	if p.needed(elapsed) {
		p.arm(lost)
		return
	}
	p.state.Store(&beat{at: max(0, elapsed-lost), lost: lost})
	p.armed.Store(false)
	if p.needed(elapsed) && p.armed.CompareAndSwap(false, true) {
		p.arm(lost) // touched just now
	}
}

// Timer measures a time by a Pulse.
type Timer struct {
	C <-chan time.Time // when to ask Over

	pulse *Pulse
	timer *time.Timer
	end   time.Duration
}

// Timer returns a Timer for d. It is over when this process has run for so long.
func (p *Pulse) Timer(d time.Duration) *Timer {
	now := p.clock()
	p.Touch(now)
	timer := time.NewTimer(d)
	return &Timer{C: timer.C, pulse: p, timer: timer, end: p.At(now) + d}
}

// Over reports whether the time is over. If not, it sets the timer again, so C will fire later.
func (t *Timer) Over() bool {
	left := t.end - t.pulse.Now()
	if left > 0 {
		t.timer.Reset(left)
	}
	return left <= 0
}

// Stop frees the Timer.
func (t *Timer) Stop() { t.timer.Stop() }
