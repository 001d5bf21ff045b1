package pacer

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// Renewals runs a Pacer. If a renewal has to wait, Renewals launches it when its turn comes. Its
// methods are safe for concurrent use and never block.
type Renewals[L comparable] struct {
	clock  func() clock.Instant
	launch func(L)

	mu      sync.Mutex
	pacer   Pacer[L]
	running bool // run has been started, or will be by a timer
}

// NewRenewals returns Renewals with nothing in flight. place is the same as for New. launch is
// called with a lock when its turn has come. Each launched renewal must end with a call of Done.
func NewRenewals[L comparable](now func() clock.Instant, place func(L) *int32, launch func(L)) *Renewals[L] {
	return &Renewals[L]{clock: now, launch: launch, pacer: New(place)}
}

// Enter reports whether the due renewal of k may be launched now. If not, k waits in the queue. The
// validity of k ends at ends.
func (s *Renewals[L]) Enter(k L, ends clock.Instant) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pacer.Enter() {
		return true
	}
	s.pacer.Wait(k, ends)
	s.rouse()
	return false
}

// Leave takes a lock out of the queue.
func (s *Renewals[L]) Leave(k L) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pacer.Remove(k)
}

// Done ends a launched renewal, and lets others follow.
func (s *Renewals[L]) Done(e Ending) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pacer.Done(e, s.clock())
	s.rouse()
}

// Load returns how many renewals wait, and how many are in flight.
func (s *Renewals[L]) Load() (waiting, inFlight int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.pacer.Waiting(), s.pacer.InFlight
}

// rouse starts run if locks wait. The caller holds s.mu.
func (s *Renewals[L]) rouse() {
	if !s.running && s.pacer.Waiting() > 0 {
		s.running = true
		go s.run()
	}
}

// run launches all renewals allowed now. It has its own goroutine, because callers of Enter hold locks
// that launch needs.
func (s *Renewals[L]) run() {
	var none L
	for {
		s.mu.Lock()
		k, pause := s.pacer.Next(s.clock())
		switch {
		case k != none:
		case pause > 0:
			time.AfterFunc(pause, s.run)
		default:
			s.running = false
		}
		s.mu.Unlock()
		if k == none {
			return
		}
		s.launch(k)
	}
}
