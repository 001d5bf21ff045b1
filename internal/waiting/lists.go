package waiting

import (
	"time"

	"github.com/redlock-go/redlock/internal/clock"
)

// Processes waiting for a key stand in a list on one node, the gate of the key. This file keeps the
// places of this process in such lists.

// Wake tells a caller to try again, because its key may be free. name is the key, or with several
// permits the Entry of its place.
func (s *Lines) Wake(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.byEntry[name]; p != nil {
		p.rouse(false) // the gate knows which permit is free
	} else if ln := s.byKey[lineID{name, 1}]; ln != nil {
		ln.places[0].rouse(true)
	}
}

// WakeAll tells all callers in the lists of a node to try again: wake-ups may have been lost.
func (s *Lines) WakeAll(gate int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ln := range s.byKey {
		for _, p := range ln.places {
			if p.gate == gate {
				p.rouse(false)
			}
		}
	}
}

func (p *Place) rouse(freed bool) {
	select {
	case p.Notice <- freed:
	default:
	}
}

// Crowd notes that other processes wait for the key.
func (ln *line) Crowd() {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	ln.crowded = ln.lines.now()
}

func (ln *line) isCrowded(now clock.Instant) bool { return now.Since(ln.crowded) < ln.lines.memory }

// IsQueue reports whether the caller at the head should ask the gate first. It should if this
// process has a place in the list there, or if others were waiting a moment ago.
func (p *Place) IsQueue(now clock.Instant) bool {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	return p.gate != NoGate || p.isCrowded(now)
}

// Enter notes that this process is about to enter the list at gate. The process leaves the list of
// any other node. Enter returns since when it has been in the list; 0 stands for now.
func (p *Place) Enter(gate int) (since int64) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.gate != gate {
		p.leaveList()
		p.gate = gate
	}
	return p.since
}

// Entered notes since when this process has been in the list. Enter returns this the next time.
func (p *Place) Entered(since int64) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	p.since = since
}

// Release prepares a release of the key, sent through gate. It reports whether the release must
// take this process off the list there. The process leaves the list of any other node.
func (p *Place) Release(gate int) (listed bool) {
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	if p.gate != gate {
		p.leaveList()
		return false
	}
	p.gate, p.since = NoGate, 0
	return true
}

// Leave takes the place off its waiting list, if it is in one.
func (p *Place) Leave() { p.Release(NoGate) }

// leaveList leaves the present list, if any. Lines.mu is held, so the node's queue gets this before
// the next entry.
func (p *Place) leaveList() {
	gate := p.gate
	p.gate, p.since = NoGate, 0
	if gate != NoGate {
		p.lines.leave(p.Key, p.Entry, gate)
	}
}

// Sighted notes the token that a caller has met at the gate. It returns how long callers have met it
// there since the last lock of this process. Once in every period it also tells to ask all nodes.
func (ln *line) Sighted(token string, now clock.Instant, period time.Duration) (long time.Duration, askAll bool) {
	ln.lines.mu.Lock()
	defer ln.lines.mu.Unlock()
	if ln.permits > 1 {
		token = "" // a dead token may hide among holders that come and go
	}
	if ln.holder != token || ln.asked == (clock.Instant{}) {
		ln.holder, ln.seen, ln.asked = token, now, now
	}
	if ln.seen == (clock.Instant{}) {
		ln.seen = now
	}
	if askAll = now.Since(ln.asked) >= period; askAll {
		ln.asked = now
	}
	return now.Since(ln.seen), askAll
}
