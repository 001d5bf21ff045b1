package redistest

import (
	"fmt"
	"strings"
	"time"
)

// direction is one of the two ways through a proxy.
type direction int

const (
	request direction = iota
	reply
)

// cut is the moment to cut a connection that is about to pass on a request.
type cut int

const (
	noCut cut = iota
	cutBefore
	cutAfter
)

// faults are the present faults of a proxy. The zero value has none.
type faults struct {
	delay  [2]time.Duration // by direction
	hang   bool
	refuse bool
	drop   bool
	before shots
	after  shots
}

// shots counts how often a fault will still strike.
type shots struct {
	left   int
	always bool
}

func (s *shots) take() bool {
	if s.left > 0 {
		s.left--
		return true
	}
	return s.always
}

func (s *shots) String() string {
	switch {
	case s.always:
		return "each"
	case s.left == 1:
		return "the next"
	default:
		return fmt.Sprintf("the next %d", s.left)
	}
}

func (f *faults) String() string {
	var names []string
	add := func(on bool, format string, args ...any) {
		if on {
			names = append(names, fmt.Sprintf(format, args...))
		}
	}
	add(f.delay != [2]time.Duration{}, "delays requests by %v and replies by %v", f.delay[request], f.delay[reply])
	add(f.hang, "hangs")
	add(f.refuse, "refuses connections")
	add(f.drop, "drops replies")
	add(f.before != shots{}, "cuts before %v request", &f.before)
	add(f.after != shots{}, "cuts after %v request", &f.after)
	if len(names) == 0 {
		return "no fault"
	}
	return strings.Join(names, ", ")
}

// Delay holds back every byte for the given time in each direction, also bytes under way. Each
// direction of a connection holds at most 32 pieces of 4 KiB; more data waits longer.
func (p *Proxy) Delay(requests, replies time.Duration) {
	p.change(fmt.Sprintf("delay requests by %v, replies by %v", requests, replies), func(f *faults) {
		f.delay = [2]time.Duration{request: requests, reply: replies}
	})
}

// Hang stops both directions, like a stopped server. Connections are accepted and stay open. The
// proxy keeps what is sent, also the end of a connection.
func (p *Proxy) Hang() { p.change("hang", func(f *faults) { f.hang = true }) }

// Resume ends a Hang, and no other fault. The kept data flows on, also from connections that the
// client has closed meanwhile. A kernel's buffers do the same.
func (p *Proxy) Resume() { p.change("resume", func(f *faults) { f.hang = false }) }

// CutBefore cuts a connection at its next request, before the server gets a byte of it. Each
// further call cuts one more. The requests of a client's handshake count too.
func (p *Proxy) CutBefore() {
	p.change("cut before the next request", func(f *faults) { f.before.left++ })
}

// CutEachBefore is CutBefore for every request until Heal.
func (p *Proxy) CutEachBefore() {
	p.change("cut before each request", func(f *faults) { f.before.always = true })
}

// CutAfter cuts a connection after its next request. The server has executed the commands in its
// first 4 KiB then, and no further reply reaches the client. Each further call
// cuts one more. The requests of a client's handshake count too.
func (p *Proxy) CutAfter() {
	p.change("cut after the next request", func(f *faults) { f.after.left++ })
}

// DropReplies lets requests through and throws replies away. A connection that missed a reply
// carries no replies any more, because a stream cannot go on behind a gap.
func (p *Proxy) DropReplies() { p.change("drop replies", func(f *faults) { f.drop = true }) }

// Refuse resets new connections at once. Existing connections go on.
func (p *Proxy) Refuse() { p.change("refuse connections", func(f *faults) { f.refuse = true }) }

// Forget makes existing connections carry nothing any more, in both directions. Nobody is told.
// Middleboxes do this to connections that were idle for long. New connections work.
func (p *Proxy) Forget() {
	for _, l := range p.open() {
		l.forget(false)
	}
	p.history.note("forget connections")
}

// Disown is Forget by a middlebox that answers with a reset when the client sends something.
func (p *Proxy) Disown() {
	for _, l := range p.open() {
		l.forget(true)
	}
	p.history.note("disown connections")
}

// Reset resets all existing connections. New connections work.
func (p *Proxy) Reset() {
	for _, l := range p.open() {
		l.reset()
	}
	p.history.note("reset connections")
}

// Heal ends all faults. It closes connections that missed a reply or have a cut under way, because
// they cannot go on.
func (p *Proxy) Heal() {
	p.change("heal", func(f *faults) { *f = faults{} })
	for _, l := range p.open() {
		if l.torn.Load() {
			l.close()
		}
	}
}
