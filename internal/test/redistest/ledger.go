package redistest

import (
	"sync"
)

// cut is the moment to cut a connection that is about to pass on a request.
type cut int

const (
	noCut cut = iota
	cutBefore
	cutAfter
)

// ledger counts the requests and replies of one proxied connection. It decides what may pass, and
// moves no bytes itself. The zero value is ready to use. It is safe for concurrent use.
//
// A cut after a request waits for all replies due: the first reply of a pipeline does not say that
// the rest was executed. Meanwhile no further request passes, or the wait might never end.
type ledger struct {
	mu       sync.Mutex
	requests scanner
	replies  scanner
	sent     int  // requests passed on
	answered int  // replies received
	cutting  bool // a cut after a request is under way
	cutFrom  int  // the first reply withheld for it
	sealed   bool // no further request passes
	torn     bool // some replies were lost, so no later reply may pass
}

// request counts a piece of requests. It returns the part that may pass. If doomed, the connection
// must be cut right after that part. Before each request it asks nextCut.
func (g *ledger) request(piece []byte, nextCut func() cut) (pass []byte, doomed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for n := 0; n < len(piece); {
		if g.requests.Idle() && !g.cutting {
			switch nextCut() {
			case cutBefore:
				return piece[:n], true
			case cutAfter:
				g.cutting = true
				g.cutFrom = g.sent
			}
		}
		read, ended := g.requests.Next(piece[n:])
		n += read
		if ended {
			g.sent++
		}
	}
	return piece, false
}

// seal is called after a piece was passed on. It reports whether no further piece may pass, and
// whether the cut is due because everything was answered meanwhile.
func (g *ledger) seal() (sealed, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sealed = g.cutting && g.requests.Idle()
	return g.sealed, g.due()
}

// reply counts a piece of replies. It returns the part that may pass, and whether the cut is due.
func (g *ledger) reply(piece []byte, dropping func() bool) (pass []byte, due bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.torn = g.torn || dropping()
	passing := 0
	for n := 0; n < len(piece); {
		g.torn = g.torn || g.cutting && g.answered >= g.cutFrom
		read, ended := g.replies.Next(piece[n:])
		n += read
		if !g.torn {
			passing = n
		}
		// Messages to a subscriber look like replies. They must not count as answers to later
		// requests.
		if ended && g.answered < g.sent {
			g.answered++
		}
	}
	return piece[:passing], g.due()
}

func (g *ledger) due() bool { return g.sealed && g.answered >= g.sent }

// spoilt reports whether the connection cannot go on as if nothing had happened.
func (g *ledger) spoilt() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.torn || g.cutting
}
