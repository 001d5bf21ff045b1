// Package pulse measures the time for limits on servers. It leaves out the time for which this process is stopped, and
// scheduling delays, in which goroutines wait for a processor.
//
// # The pulse decides who is to blame, and real time decides what is safe
//
// Go runs a timer's goroutine next, but puts a goroutine that the network wakes behind all others. So in a busy process,
// a timeout would fire while the reply waits to be read. A beat therefore queues up like that reader, and the pulse gains
// only one [Period] for each scheduling delay. A node timeout of 300 ms then lasts for 30 of them. In all, giving up
// on a hung server takes about 35 delays, and 165 in a first call, whose first contact gets five node timeouts.
//
// Rivals, holds, the restart guard and the servers do not slow down. So a limit that any of them relies on must run in real
// time, and may allow only for the delays that a prompt reply needs ([Pulse.Allow], [Pulse.Yield], [Timer.OverInRealTime]).
// Where keeping a lock conflicts with hearing of its loss in time, the lock ends. model/README.md lists these limits.
//
// # Promises
//
//   - A [Pulse] leaves out the time that the process loses while it beats, apart from one [Period]. It sees scheduling
//     delays only while it is held.
//   - A Pulse beats while it is held, and for a moment after a touch. Otherwise it costs nothing, and runs like its
//     clock. So whoever waits for a time limit must hold it.
//   - The methods of a Pulse never wait for a beat, and are safe for concurrent use.
//
// # Lone calls
//
// Waking an idle process costs half as much CPU time as a lock, even for a timer that was stopped. So while the first
// beat after a rest is due, other timers are left to that beat ([Pulse.Postpone]). A lone call is usually over by then,
// and if it says so ([Pulse.Rest]), the beat comes at once, while the process is still awake.
package pulse

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	Period    = 10 * time.Millisecond // between two beats; a late beat shows how late timers are
	beatSlack = 3 * time.Millisecond  // a timer may be this late on a healthy machine
	linger    = Period / 2            // after a touch; a shorter rest does not count as one
)

// Pulse is a clock for limits on servers. It stands still while this process does: after it was
// stopped, throttled or starved, a process must not blame a server for the silence. The pulse beats
// while a time limit runs. A late beat shows how much time was lost.
//
// The outside world goes on while the process stands still, so ages and pauses are measured in real time instead.
type Pulse struct {
	// Yield puts the caller behind the goroutines that wait for a processor, such as the readers of replies that have
	// arrived. It may be replaced before the Pulse is used.
	Yield func()

	clock func() clock.Instant
	base  clock.Instant

	state atomic.Pointer[beat]
	until atomic.Int64 // the pulse keeps beating until Now reaches this time, which Touch sets
	holds atomic.Int32 // calls of Hold that LetGo has not ended yet; the pulse also beats while this is positive

	delays atomic.Pointer[delays] // only a beat writes it

	mu        sync.Mutex // guards the following, and changes of state
	timer     *time.Timer
	postponed []func()
}

// beat is one beat. due counts from base.
type beat struct {
	at   time.Duration // by the pulse; never negative, so that never minus it cannot overflow
	due  time.Duration // when the next one is; 0: there is none
	lost time.Duration // time that this process has lost so far

	isFirst bool // the beat that is due is the first after a rest
}

// New returns a Pulse that does not beat yet.
func New(now func() clock.Instant) *Pulse {
	p := &Pulse{Yield: runtime.Gosched, clock: now, base: now()}
	p.state.Store(&beat{})
	p.delays.Store(&delays{})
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

// Touch is At for a call that is about to be sent. It keeps the pulse beating for the moment that passes until the
// call's connection holds it.
func (p *Pulse) Touch(now clock.Instant) time.Duration {
	p.start() // first, so that a stop since now was read is left out
	at := p.At(now)
	if until := int64(at + linger); until-p.until.Load() > int64(linger/4) {
		p.until.Store(until)
		p.start() // a beat may have found it untouched meanwhile
	}
	return at
}

// Hold keeps the pulse beating until LetGo.
func (p *Pulse) Hold() {
	p.holds.Add(1)
	p.start()
}

// LetGo ends one Hold.
func (p *Pulse) LetGo() {
	p.holds.Add(-1)
	p.hurry()
}

// HasJustBegun reports whether the first beat after a rest is due.
func (p *Pulse) HasJustBegun() bool { return p.state.Load().isFirst }

// Rest says that a call is over, and that no other is expected soon.
func (p *Pulse) Rest() {
	if p.HasJustBegun() {
		p.until.Store(0)
		p.hurry()
	}
}

// hurry brings the first beat forward if nothing needs the pulse.
func (p *Pulse) hurry() {
	if b := p.state.Load(); b.isFirst && !p.needed(b.at) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.timer.Stop() {
			p.timer.Reset(0)
		}
	}
}

// Postpone stands in for a timer that would call f after wait, and that may fire early. If it returns true, the first
// beat calls f, within a Period. Otherwise the caller must set its timer. f must not block.
func (p *Pulse) Postpone(wait time.Duration, f func()) bool {
	if wait < Period || !p.HasJustBegun() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	isFirst := p.state.Load().isFirst
	if isFirst {
		p.postponed = append(p.postponed, f)
	}
	return isFirst
}

func (p *Pulse) needed(at time.Duration) bool {
	return int64(at) < p.until.Load() || p.holds.Load() > 0
}

func (p *Pulse) start() {
	if p.state.Load().due != 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.state.Load(); b.due == 0 {
		elapsed := p.clock().Since(p.base)
		p.arm(elapsed, b.lost, elapsed-b.lost-b.at >= linger)
	}
}

// arm plans the next beat. The caller holds p.mu.
func (p *Pulse) arm(elapsed, lost time.Duration, isFirst bool) {
	p.state.Store(&beat{at: max(0, elapsed-lost), due: elapsed + Period, lost: lost, isFirst: isFirst})
	p.timer = time.AfterFunc(Period, p.beat)
}

func (p *Pulse) beat() {
	if p.holds.Load() > 0 && !p.HasJustBegun() { // the first beat stands in for timers, which must not be late
		p.queueUp()
	}
	p.mu.Lock()
	b, elapsed := p.state.Load(), p.clock().Since(p.base)
	lost := b.lost + b.late(elapsed)
	goesOn := p.needed(elapsed-lost) || lost > b.lost && p.needed(b.at) // after a stop, a touch may be only a moment old
	if !goesOn {
		p.state.Store(&beat{at: max(0, elapsed-lost), lost: lost})
		goesOn = p.needed(elapsed - lost) // whoever has come just now has not seen it rest
	}
	if goesOn {
		p.arm(elapsed, lost, false)
	}
	postponed := p.postponed
	p.postponed = nil
	p.mu.Unlock()
	for _, f := range postponed {
		f()
	}
}

// Timer measures a time by a Pulse.
type Timer struct {
	C <-chan time.Time // when to ask Over

	pulse *Pulse
	timer *time.Timer
	begin Moment
	end   time.Duration
}

// Timer returns a Timer for d. It is over when this process has run for so long. It holds the pulse until Stop.
func (p *Pulse) Timer(d time.Duration) *Timer {
	p.Hold()
	timer, now := time.NewTimer(d), p.Moment()
	return &Timer{C: timer.C, pulse: p, timer: timer, begin: now, end: now.Pulse + d}
}

// Over reports whether the time is over. If not, it sets the timer again, so C will fire later.
func (t *Timer) Over() bool {
	left := t.end - t.pulse.Now()
	if left > 0 {
		t.timer.Reset(left)
	}
	return left <= 0
}

// OverInRealTime is like Over, but a busy process gets only the time that [Pulse.Allow] gives it.
func (t *Timer) OverInRealTime() bool {
	p := t.pulse
	return t.Over() || p.Delay() > 0 && p.clock().Since(t.begin.Clock) >= p.Allow(t.end-t.begin.Pulse)
}

// Stop frees the Timer. It must be called exactly once.
func (t *Timer) Stop() {
	t.timer.Stop()
	t.pulse.LetGo()
}

// Receive returns the next value from c. It returns false if this process runs for d without one, or if ctx ends.
func Receive[T any](ctx context.Context, p *Pulse, d time.Duration, c <-chan T) (value T, ok bool) {
	return ReceiveUntil(ctx, nil, p, d, c)
}

// ReceiveUntil is like Receive, but also returns false once stop is closed.
func ReceiveUntil[T any](ctx context.Context, stop <-chan struct{}, p *Pulse, d time.Duration, c <-chan T) (value T, ok bool) {
	limit := p.Timer(d)
	defer limit.Stop()
	for {
		select {
		case value = <-c:
			return value, true
		case <-ctx.Done():
			return value, false
		case <-stop:
			return value, false
		case <-limit.C:
			if limit.Over() {
				return value, false
			}
		}
	}
}
