// Package pacer decides when automatic renewals are launched, because thousands of independent ones would flood the nodes
// and time out together. While too many are in flight, the others wait in a queue. The lock that ends first goes first.
//
//	if !p.Enter() {
//		p.Wait(lock, ends)
//	}
//	next, pause := p.Next(now) // after each Done
//
// [Pacer] does no I/O, reads no clock and takes no lock: its user guards it. [Renewals] runs a
// Pacer, and is safe for concurrent use.
package pacer

import (
	"container/heap"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

const (
	leastWindow = 16 // this many renewals in flight are never too many
	firstWindow = 64
	respite     = 10 * time.Millisecond // between two renewals from the queue while none succeeds
	quickPeriod = 10 * time.Second      // the quickest round is remembered for one or two of these
)

// Pacer paces renewals of locks.
//
// A window limits the renewals in flight. While locks wait and rounds are quick, it grows by a
// quarter per round trip. When rounds are slow, it is halved, once per round trip.
//
// A round is slow if it takes longer than a quarter of the node timeout. If the nodes are far away,
// the limit is twice the quickest round, but never above three quarters of the node timeout. Only
// slow rounds show that the nodes, or this process, have too much to do. Quick failures do not.
type Pacer[L any] struct {
	queue    queue[L]
	InFlight int
	window   float64
	halved   clock.Instant

	quickest, before time.Duration // round of this period and of the one before; 0 for none
	period           clock.Instant // when this one began

	failures int           // in a row
	resume   clock.Instant // while no renewal succeeds: when the next one may leave the queue
}

// New returns a pacer with nothing in flight. place returns where a lock keeps its place in the
// queue: 1 for the first, 0 if it is not queued.
func New[L any](place func(L) *int32) Pacer[L] {
	return Pacer[L]{window: firstWindow, queue: queue[L]{place: place}}
}

// Ending is the outcome of a renewal. The pacer learns nothing from the zero Ending.
type Ending struct {
	Start            clock.Instant
	Elapsed, Timeout time.Duration
	Won, Failed      bool
	IsLocal          bool // the failure says nothing of other keys, which must not wait behind this one's retries
}

// Enter reports whether a due renewal may start at once. If so, it is now in flight.
func (p *Pacer[L]) Enter() bool {
	if p.queue.Len() > 0 || p.InFlight >= int(p.window) || p.failures >= leastWindow {
		return false
	}
	p.InFlight++
	return true
}

// Wait puts a lock into the queue. The validity of the lock ends at ends.
func (p *Pacer[L]) Wait(k L, ends clock.Instant) { heap.Push(&p.queue, due[L]{k, ends}) }

// Waiting returns how many locks are in the queue.
func (p *Pacer[L]) Waiting() int { return p.queue.Len() }

// Remove takes a lock out of the queue if it is there.
func (p *Pacer[L]) Remove(k L) {
	if place := *p.queue.place(k); place > 0 {
		heap.Remove(&p.queue, int(place)-1)
	}
}

// Next takes the next lock from the queue. Its renewal must be launched now. If there is no lock to
// launch, ask again after pause. Without a pause, ask again after the next Done or Wait.
func (p *Pacer[L]) Next(now clock.Instant) (k L, pause time.Duration) {
	if p.queue.Len() == 0 || p.InFlight >= int(p.window) {
		return k, 0
	}
	if pause = p.resume.Left(now); p.failures >= leastWindow && pause > 0 {
		return k, pause
	}
	if p.failures >= leastWindow {
		p.resume = now.Add(respite) // its failure comes only after the next question
	}
	p.InFlight++
	return heap.Pop(&p.queue).(due[L]).lock, 0
}

// Done ends a renewal that was in flight.
func (p *Pacer[L]) Done(e Ending, now clock.Instant) {
	p.InFlight--
	if !e.Won && !e.Failed {
		return
	}
	switch {
	case e.Won:
		p.failures = 0
		p.learn(e.Elapsed, now)
	case e.IsLocal:
		p.failures = 0
	default:
		p.failures++
		if p.failures >= leastWindow {
			p.resume = now.Add(respite) // each fails at once: trying faster only heats the machine
		}
	}
	switch {
	case e.Elapsed > p.quick(e.Timeout):
		if !p.halved.Over(e.Start) {
			break // it began before the window was halved
		}
		p.window, p.halved = max(leastWindow, p.window/2), now
	case e.Won && p.queue.Len() > 0:
		p.window += 0.25
	}
}

// quick returns how long a round may take before it counts as slow.
func (p *Pacer[L]) quick(timeout time.Duration) time.Duration {
	least := p.quickest
	if p.before > 0 {
		least = min(least, p.before)
	}
	return min(max(timeout/4, 2*least), timeout*3/4)
}

func (p *Pacer[L]) learn(elapsed time.Duration, now clock.Instant) {
	if now.Since(p.period) >= quickPeriod {
		p.before, p.quickest, p.period = p.quickest, 0, now
	}
	if p.quickest == 0 || elapsed < p.quickest {
		p.quickest = elapsed
	}
}

// due is a lock in the queue.
type due[L any] struct {
	lock L
	ends clock.Instant // its validity
}

// queue is a heap. Each lock in it knows its place.
type queue[L any] struct {
	locks []due[L]
	place func(L) *int32
}

func (q *queue[L]) Len() int           { return len(q.locks) }
func (q *queue[L]) Less(i, j int) bool { return q.locks[i].ends.Since(q.locks[j].ends) < 0 }

func (q *queue[L]) Swap(i, j int) {
	q.locks[i], q.locks[j] = q.locks[j], q.locks[i]
	*q.place(q.locks[i].lock), *q.place(q.locks[j].lock) = int32(i+1), int32(j+1)
}

func (q *queue[L]) Push(e any) {
	d := e.(due[L])
	q.locks = append(q.locks, d)
	*q.place(d.lock) = int32(len(q.locks))
}

func (q *queue[L]) Pop() any {
	last := len(q.locks) - 1
	d := q.locks[last]
	*q.place(d.lock) = 0
	q.locks[last] = due[L]{} // do not keep a lock alive after it has left
	q.locks = q.locks[:last]
	if last == 0 {
		q.locks = nil // free the memory after a rush
	}
	return d
}
